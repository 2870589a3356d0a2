/**
 * A Babel plugin that lets jiti compile fields with decorators, as TypeORM and NestJS use them.
 *
 * Babel moves such a field's value into a descriptor, and leaves a call that throws. Its plugin for class
 * properties would replace that call, but jiti does not include it.
 *
 * @module
 */

interface Field {
  readonly node: { definite?: boolean };
}

interface Call {
  readonly node: { readonly callee: { readonly name?: string }; readonly arguments: readonly object[] };
  replaceWith(node: object): void;
}

interface Babel {
  readonly template: { expression(code: string): (parts: Record<string, unknown>) => object };
}

export function decoratedFields({ template }: Babel): object {
  const initialValue = template.expression("DESCRIPTOR?.initializer?.call(this)");
  return {
    visitor: {
      Program(program: { traverse(visitor: object): void }): void {
        // Babel would refuse `id!: number` once it has that call as its value.
        program.traverse({
          ClassProperty({ node }: Field): void {
            node.definite = false;
          },
        });
      },
      CallExpression(call: Call): void {
        if (!call.node.callee.name?.startsWith("_initializerWarningHelper")) return;
        call.replaceWith(initialValue({ DESCRIPTOR: call.node.arguments[0] }));
      },
    },
  };
}
