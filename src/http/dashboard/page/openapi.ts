/**
 * Reads the description of the HTTP API (OpenAPI 3.1).
 *
 * @module
 */

/** A JSON schema, as far as it is shown. */
export interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: boolean | Schema;
  readonly required?: readonly string[];
  readonly description?: string;
}

type Content = Readonly<Record<string, { readonly schema?: Schema; readonly example?: unknown }>>;

export interface Parameter {
  readonly $ref?: string;
  readonly name: string;
  readonly in: string;
  readonly required?: boolean;
  readonly description?: string;
  readonly schema?: Schema;
}

export interface ResponseDescription {
  readonly $ref?: string;
  readonly description?: string;
  readonly content?: Content;
}

export interface Operation {
  readonly summary?: string;
  readonly description?: string;
  readonly tags?: readonly string[];
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: { readonly content?: Content };
  readonly responses?: Readonly<Record<string, ResponseDescription>>;
}

export interface Description {
  readonly paths: Readonly<
    Record<string, Readonly<Record<string, Operation>> & { readonly parameters?: readonly Parameter[] }>
  >;
  readonly components?: unknown;
}

/** Follows a reference within the document, such as `#/components/schemas/Job`. */
export function resolve<T extends { readonly $ref?: string }>(document: Description, value: T): T {
  if (value.$ref === undefined) return value;
  const found = value.$ref
    .split("/")
    .slice(1)
    .reduce<unknown>((at, name) => (at as Record<string, unknown> | undefined)?.[name], document);
  return (found as T | undefined) ?? value;
}

/** Returns a path with these values instead of its parameters in braces. */
export function pathWith(values: Readonly<Record<string, string>>, path: string): string {
  return path.replace(/\{(\w+)\}/g, (braces, name: string) => encodeURIComponent(values[name] ?? braces));
}

/** Deeper fields are left out. Schemas can contain themselves. */
const MAX_DEPTH = 5;

/** Writes a schema like a type of TypeScript, with comments. */
export function typeText(document: Description, given: Schema, indent = "", depth = 0): string {
  const schema = resolve(document, given);
  const inner = (one: Schema) => typeText(document, one, indent, depth + 1);
  if (depth > MAX_DEPTH) return "…";
  if (schema.const !== undefined) return JSON.stringify(schema.const);
  if (schema.enum !== undefined) return schema.enum.map((one) => JSON.stringify(one)).join(" | ");
  const options = schema.anyOf ?? schema.oneOf;
  if (options !== undefined) return [...new Set(options.map(inner))].join(" | ");
  if (schema.items !== undefined) {
    const item = inner(schema.items);
    return item.includes(" | ") && !item.startsWith("{") ? `(${item})[]` : `${item}[]`;
  }
  const { properties, required = [], additionalProperties } = schema;
  if (properties !== undefined) {
    const deeper = `${indent}  `;
    const fields = Object.entries(properties).map(([name, field]) => {
      const about = resolve(document, field).description;
      const comment = about === undefined ? "" : `${deeper}// ${about.replaceAll("\n", " ")}\n`;
      const mark = required.includes(name) ? "" : "?";
      return `${comment}${deeper}${name}${mark}: ${typeText(document, field, deeper, depth + 1)}\n`;
    });
    return `{\n${fields.join("")}${indent}}`;
  }
  if (typeof additionalProperties === "object") return `{ [name]: ${inner(additionalProperties)} }`;
  return [schema.type ?? "any"].flat().join(" | ");
}
