/**
 * Corrects esbuild's lowering of `using` for Node 22. It records a block's error in a `var`, and never clears it, so in a retry loop
 * every attempt after a failed one throws that error again. An additional argument clears the flag once the disposal has read it.
 * @throws Error if a disposal has a form that this does not correct
 */
export function fixLoweredUsing(code: string): string {
  const fixed = code.replaceAll(
    /(__callDispose\d*\(\s*_stack\d*,\s*_error\d*,\s*(_hasError\d*))\s*\)/gu,
    '$1,$2=false)',
  );
  const [missed] = /__callDispose\d*\([^()]*(?<!=false)\)/u.exec(fixed) ?? [];
  if (missed !== undefined) throw new Error(`esbuild lowers \`using\` in an unknown form: ${missed}`);
  return fixed;
}
