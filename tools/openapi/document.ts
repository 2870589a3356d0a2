/**
 * Builds the OpenAPI description of the HTTP API from its table of operations.
 *
 * @module
 */
import {
  type ConversionConfig,
  type JsonSchema,
  toJsonSchema,
  toJsonSchemaDefs,
} from "@valibot/to-json-schema";
import type * as v from "valibot";
import { VERSION } from "../../runtimes/cli/version.ts";
import { MILLISECOND_NAMES } from "../../src/http/times.ts";
import { ERRORS, type ErrorCode } from "./errors.ts";
import {
  COMMON_ERRORS,
  OPERATIONS,
  OPTIONS_ERRORS,
  type Operation,
  PATH_ERRORS,
  PATH_PARAMETERS,
} from "./operations.ts";
import { COMPONENTS } from "./responses.ts";

/** The parts of the document that are made from the table. */
export interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, DescribedOperation>>>>;
  readonly components: {
    readonly schemas: Readonly<Record<string, JsonSchema>>;
    readonly responses: Readonly<Record<string, DescribedResponse>>;
    readonly securitySchemes: object;
  };
}

export interface DescribedOperation {
  readonly operationId: string;
  readonly parameters: readonly DescribedParameter[];
  readonly requestBody?: { readonly required: boolean; readonly content: Content };
  readonly responses: Readonly<Record<string, DescribedResponse | { readonly $ref: string }>>;
}

export interface DescribedParameter {
  readonly name: string;
  readonly in: "path" | "query" | "header";
  readonly required: boolean;
  readonly schema: JsonSchema;
}

export interface DescribedResponse {
  readonly description: string;
  readonly content: Content;
}

type Content = Readonly<Record<string, { readonly schema?: JsonSchema }>>;

const CONVERSION: ConversionConfig = {
  target: "draft-2020-12",
  // Numbers in a query are checked as texts first. The document says which numbers are allowed.
  typeMode: "output",
  // JSON Schema has nothing for checks and changes by a function.
  ignoreActions: ["check", "transform"],
  overrideRef: ({ referenceId }) => `#/components/schemas/${referenceId}`,
  overrideSchema: ({ jsonSchema }) => withPastDelays(withMillisecondNames(withoutTexts(jsonSchema))),
};

/** Descriptions of responses that are no error. */
const SUCCESS: Readonly<Record<number, string>> = {
  200: "Success",
  201: "The job was enqueued",
  204: "The reader has had the last event",
  207: "Only some of the lines were enqueued",
  422: "None of the lines was enqueued",
  503: "The worker does not run, or the broker cannot be reached",
};

/** Errors that most operations have. The document describes them once. */
const SHARED_ERRORS = byStatus(COMMON_ERRORS);

const PARTITIONS = [
  "In an app with partitions, begin each path with `/partitions/NAME`.",
  "To enqueue, or to reach one job or group, `/for/KEY` chooses a key's partition.",
  "With or without partitions, it gives new jobs that key, and hides the jobs of other keys' `/for/KEY`.",
  "`GET /v1/partitions` lists the names, and `GET /for/KEY/v1/partitions` returns the key's.",
  "A path without a prefix gets 400 with the code `partition-required` and the list `partitions`.",
  "An unknown name gets 404 with the code `unknown-partition`.",
].join(" ");

/** Returns the OpenAPI document. */
export function openApi(): OpenApi {
  const paths: Record<string, Record<string, DescribedOperation>> = {};
  for (const [name, operation] of Object.entries(OPERATIONS)) {
    const [method, path] = name.split(" ") as [string, string];
    paths[path] = { ...paths[path], [method.toLowerCase()]: describe(path, operation) };
  }
  const head = {
    openapi: "3.1.0",
    info: {
      title: "Eddy",
      version: VERSION,
      description: `Background jobs: enqueue, watch and change them.\n\n${PARTITIONS}`,
    },
    // The app may be mounted below a path. This document is beside its other paths.
    servers: [{ url: "." }],
    security: [{ token: [] }, {}],
  };
  return {
    ...head,
    paths,
    components: {
      schemas: toJsonSchemaDefs(COMPONENTS, CONVERSION),
      responses: Object.fromEntries(
        [...SHARED_ERRORS].map(([status, codes]) => [status, responseOf(status, codes)]),
      ),
      securitySchemes: {
        token: {
          type: "http",
          scheme: "bearer",
          description:
            "The token in `EDDY_TOKEN` or `EDDY_HTTP_TOKEN`. Only a server on a loopback address may have none.",
        },
      },
    },
  };
}

function describe(path: string, operation: Operation) {
  const { id, tag, summary, description, parameters, headers } = operation;
  const names = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name as string);
  const inPath = names.map((name) => ({
    name,
    in: "path" as const,
    required: true,
    schema: toSchema(PATH_PARAMETERS[name]!),
  }));
  const requestBody = bodyOf(operation);
  return {
    operationId: id,
    tags: [tag],
    summary,
    ...(description === undefined ? {} : { description }),
    ...(path === "/health" || path === "/v1/stream" ? { security: [] } : {}),
    parameters: [...inPath, ...fieldsOf("query", parameters), ...fieldsOf("header", headers)],
    ...(requestBody === undefined ? {} : { requestBody }),
    responses: responsesOf(operation, path, names),
  };
}

/** Returns one parameter for each field of an object's schema. */
function fieldsOf(place: "query" | "header", schema: v.GenericSchema | undefined): DescribedParameter[] {
  if (schema === undefined) return [];
  const { properties = {}, required = [] } = toSchema(schema);
  return Object.entries(properties).map(([name, property]) => ({
    name,
    in: place,
    required: required.includes(name),
    schema: property as JsonSchema,
  }));
}

function bodyOf({ id, options }: Operation): DescribedOperation["requestBody"] {
  if (id === "enqueue") {
    const lines = { schema: { type: "string" } as const };
    const content = { "application/json": {}, "application/octet-stream": {}, "application/x-ndjson": lines };
    return { required: true, content };
  }
  if (id === "signalJob") return { required: false, content: { "application/json": {} } };
  if (options === undefined) return undefined;
  const schema = toSchema(options);
  const required = (schema.required ?? []).length > 0;
  return { required, content: { "application/json": { schema } } };
}

function responsesOf(
  { responses, errors = [], options }: Operation,
  path: string,
  names: readonly string[],
): DescribedOperation["responses"] {
  const codes = byStatus([
    ...(path === "/health" ? [] : COMMON_ERRORS),
    ...names.flatMap((name) => PATH_ERRORS[name] ?? []),
    ...(options === undefined ? [] : OPTIONS_ERRORS),
    ...errors,
  ]);
  const statuses = [...new Set([...Object.keys(responses).map(Number), ...codes.keys()])];
  return Object.fromEntries(
    statuses.map((status) => {
      const success = responses[status];
      const own = codes.get(status) ?? [];
      const isShared = success === undefined && own.join() === SHARED_ERRORS.get(status)?.join();
      const shared = { $ref: `#/components/responses/${status}` };
      return [status, isShared ? shared : responseOf(status, own, success)];
    }),
  );
}

function byStatus(codes: readonly ErrorCode[]): Map<number, ErrorCode[]> {
  return Map.groupBy(codes, (code) => ERRORS[code][0]);
}

function responseOf(
  status: number,
  codes: readonly ErrorCode[],
  success?: v.GenericSchema | string,
): DescribedResponse {
  const meanings = codes.map((code) => `\`${code}\`: ${ERRORS[code][1]}`);
  const description = [...(success === undefined ? [] : [SUCCESS[status]]), ...meanings].join("\n\n");
  if (success === "") return { description, content: {} };
  if (typeof success === "string") {
    return { description, content: { [success]: { schema: { type: "string" } } } };
  }
  const schemas = [
    ...(success === undefined ? [] : [toSchema(success)]),
    ...(codes.length === 0 ? [] : [toSchema(COMPONENTS.Error)]),
  ];
  const schema = schemas.length === 1 ? schemas[0]! : { anyOf: schemas };
  return { description, content: { "application/json": { schema } } };
}

function toSchema(schema: v.GenericSchema): JsonSchema {
  const { $schema, $defs, ...rest } = toJsonSchema(schema, { ...CONVERSION, definitions: COMPONENTS });
  return rest;
}

/** Returns the schema of a flag or a number in a query, which the app gets as a text. */
function withoutTexts(schema: JsonSchema): JsonSchema {
  const typed: JsonSchema = schema.enum?.join() === "true,false" ? { type: "boolean" } : schema;
  const isText = typed.type === "string" || typeof typed.default !== "string";
  return isText ? typed : { ...typed, default: JSON.parse(typed.default as string) };
}

/** A duration is described by its twin in milliseconds, whose range JSON Schema can state. */
function withMillisecondNames(schema: JsonSchema): JsonSchema {
  const { properties, required } = schema;
  if (properties === undefined) return schema;
  const nameOf = (name: string): string => MILLISECOND_NAMES.get(name) ?? name;
  const renamed = Object.entries(properties).map(([name, property]) => [nameOf(name), property]);
  return {
    ...schema,
    properties: Object.fromEntries(renamed),
    ...(required && { required: required.map(nameOf) }),
  };
}

/** The app turns a negative delay into 0 before it checks the options. */
function withPastDelays(schema: JsonSchema): JsonSchema {
  const { properties = {} } = schema;
  const name = ["delayMs", "eddy-delay-ms"].find((one) => one in properties);
  if (name === undefined) return schema;
  const { minimum, ...delay } = properties[name] as JsonSchema;
  const described = { ...delay, description: "A negative number means now" };
  return { ...schema, properties: { ...properties, [name]: described } };
}
