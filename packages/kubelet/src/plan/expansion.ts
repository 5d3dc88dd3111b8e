/** `$(NAME)` references in env values, commands and arguments (k8s.io/kubernetes/third_party/forked/golang/expansion). */

/**
 * Replaces each `$(NAME)` that `lookup` resolves, and leaves the others unchanged. `$$` escapes a dollar sign, so `$$(NAME)`
 * becomes `$(NAME)`.
 */
export function expand(text: string, lookup: (name: string) => string | undefined): string {
  return text.replaceAll(/\$(\$|\(([^)]*)\))/gu, (whole, operator: string, name: string | undefined) => {
    if (operator === '$') return '$';
    return lookup(name ?? '') ?? whole;
  });
}
