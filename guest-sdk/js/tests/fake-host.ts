import { registerHooks } from "node:module";

/** Makes the SDK import the module `source` in place of the host's interfaces, and returns that module. */
export function fakeHost(source: string): Promise<unknown> {
  const url = `data:text/javascript,${encodeURIComponent(source)}`;
  registerHooks({
    resolve: (specifier, context, next) =>
      /^(quorate|wasi):/.test(specifier) ? { url, shortCircuit: true } : next(specifier, context),
  });
  return import(url);
}
