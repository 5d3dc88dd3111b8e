/** Findings of the field walk that are due to changes between Kubernetes 1.34 and 1.36. */
export const versionDifferences: readonly { readonly reason: string; readonly finding: RegExp }[] = [];
