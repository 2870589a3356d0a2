/**
 * A Babel plugin for the uses of `import.meta` that jiti leaves, such as `import.meta.main`.
 *
 * jiti would run such a file from a `data:` URL, so stack traces would have its source in place of its path.
 *
 * @module
 */

interface MetaProperty {
  readonly node: { readonly meta: { readonly name: string } };
  replaceWith(node: object): void;
}

interface Babel {
  readonly template: { expression(code: string): () => object };
}

export function importMeta({ template }: Babel): object {
  const meta = template.expression(`({
    main: false,
    url: require("node:url").pathToFileURL(module.filename).href,
    filename: module.filename,
    dirname: module.path,
    resolve: jitiESMResolve,
  })`);
  return {
    visitor: {
      MetaProperty(property: MetaProperty): void {
        // The other one is `new.target`.
        if (property.node.meta.name === "import") property.replaceWith(meta());
      },
    },
  };
}
