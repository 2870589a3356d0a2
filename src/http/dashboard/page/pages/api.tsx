/**
 * The HTTP API, from its description.
 *
 * @module
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { urlOf, usePolled } from "../api.ts";
import {
  type Description,
  type Operation,
  type Parameter,
  pathWith,
  type ResponseDescription,
  resolve,
  type Schema,
  typeText,
} from "../openapi.ts";
import { SearchField } from "../parts/search_field.tsx";
import { Pre } from "../parts/text.tsx";

const METHODS = ["get", "post", "put", "patch", "delete"];

interface Request extends Operation {
  readonly method: string;
  readonly path: string;
}

function requestsOf({ paths }: Description): readonly Request[] {
  return Object.entries(paths).flatMap(([path, { parameters = [], ...operations }]) =>
    Object.entries(operations)
      .filter(([method]) => METHODS.includes(method))
      .map(([method, operation]) => ({
        ...operation,
        parameters: [...parameters, ...(operation.parameters ?? [])],
        method: method.toUpperCase(),
        path,
      })),
  );
}

/** An example of each part of a path that stands for something. */
const EXAMPLES = { state: "dead", id: "JOB-ID", name: "SCHEDULE" };

/** @param queue the name of a queue, for the examples. */
export function ApiPage({ queue = "emails" }: { readonly queue?: string | undefined }): JSX.Element {
  const { data, error } = usePolled<Description>("openapi.json", Infinity);
  const [filter, setFilter] = useState("");
  const wanted = filter.trim().toLowerCase();
  const requests = (data === undefined ? [] : requestsOf(data)).filter(({ path, summary = "" }) =>
    `${path} ${summary}`.toLowerCase().includes(wanted),
  );
  const groups = Map.groupBy(requests, ({ tags }) => tags?.[0] ?? "Other");
  return (
    <>
      <h1 tabIndex={-1}>HTTP API</h1>
      <p class="intro">
        Everything on these pages is also a request. For tools, there is an{" "}
        <a href={urlOf("openapi.json")}>OpenAPI description</a>.
      </p>
      <SearchField label="Filter requests" value={filter} onChange={setFilter} />
      {error !== undefined && <p class="error">{error.message}</p>}
      {data !== undefined &&
        [...groups].map(([group, members]) => (
          <section key={group} class="api">
            <h2>{group}</h2>
            {members.map((request) => (
              <RequestDetails
                key={request.method + request.path}
                document={data}
                queue={queue}
                {...request}
              />
            ))}
          </section>
        ))}
    </>
  );
}

interface RequestProps extends Request {
  readonly document: Description;
  readonly queue: string;
}

function RequestDetails({ document, queue, method, path, ...operation }: RequestProps) {
  const { summary = "", description, parameters = [], requestBody, responses = {} } = operation;
  const [isOpen, setOpen] = useState(false);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <b class={method.toLowerCase()}>{method}</b> <code>{path}</code> <Prose text={summary} />
      </summary>
      {isOpen && (
        <div>
          {description !== undefined && (
            <p>
              <Prose text={description} />
            </p>
          )}
          <Pre
            label="Example"
            text={exampleOf(method, pathWith({ ...EXAMPLES, queue }, path), requestBody !== undefined)}
          />
          <Parameters parameters={parameters.map((one) => resolve(document, one))} />
          {Object.entries(requestBody?.content ?? {}).map(([type, { schema }]) => (
            <Shape key={type} document={document} title={`Body, ${type}`} schema={schema} />
          ))}
          {Object.entries(responses).map(([status, response]) => (
            <Answer key={status} document={document} status={status} {...resolve(document, response)} />
          ))}
        </div>
      )}
    </details>
  );
}

function exampleOf(method: string, path: string, hasBody: boolean): string {
  const url = urlOf(path.slice(1));
  const options = [method === "GET" ? "" : `-X ${method}`, hasBody ? "-d '{}'" : ""]
    .filter(Boolean)
    .join(" ");
  return `curl ${options}${options === "" ? "" : " "}'${url}' -H "Authorization: Bearer $EDDY_TOKEN"`;
}

function Parameters({ parameters }: { readonly parameters: readonly Parameter[] }) {
  if (parameters.length === 0) return null;
  return (
    <dl class="pairs">
      {parameters.map(({ name, in: place, required = false, description = "" }) => (
        <div key={name}>
          <dt>
            <code>{name}</code>
          </dt>
          <dd>
            <Prose text={description} /> <small>{`${place}${required ? "" : ", optional"}`}</small>
          </dd>
        </div>
      ))}
    </dl>
  );
}

interface AnswerProps extends ResponseDescription {
  readonly document: Description;
  readonly status: string;
}

/** A response. Errors all have the same form, so only their reasons are shown. */
function Answer({ document, status, description = "", content = {} }: AnswerProps) {
  const schema = Object.values(content)[0]?.schema;
  if (!status.startsWith("2"))
    return (
      <p class="refusal">
        <b>{status}</b> <Prose text={description} />
      </p>
    );
  return <Shape document={document} title={`${status}, ${description}`} schema={schema} />;
}

/** A text with code between backticks. */
function Prose({ text }: { readonly text: string }) {
  const parts = text.split("`");
  return <span>{parts.map((part, i) => (i % 2 === 1 ? <code key={i}>{part}</code> : part))}</span>;
}

interface ShapeProps {
  readonly document: Description;
  readonly title: string;
  readonly schema: Schema | undefined;
}

function Shape({ document, title, schema }: ShapeProps) {
  return (
    <>
      <h3>{title}</h3>
      {schema !== undefined && <Pre label={title} text={typeText(document, schema)} />}
    </>
  );
}
