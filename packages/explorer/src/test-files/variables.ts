import type { Variables } from '../steps/model.ts';

/** Replaces `$NAME` and `${NAME}`, also in quotes, as Go's `os.Expand` does. `$$` is a dollar sign. */
export function expandVariables(
  text: string,
  variables: Variables,
  ifUnset: (name: string) => string = () => '',
): string {
  return text.replaceAll(/\$(?:\{([^${}]*)\}|([*#$@!?\d-]|\w+))/gu, (_, braced?: string, plain?: string) => {
    const name = braced ?? plain ?? '';
    return name === '$' ? name : Object.hasOwn(variables, name) ? (variables[name] ?? '') : ifUnset(name);
  });
}
