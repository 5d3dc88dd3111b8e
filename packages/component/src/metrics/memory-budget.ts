/** Where an API server that has a memory budget serves its `BudgetUsage` as JSON. The others answer 404. */
export const MEMORY_BUDGET_PATH = '/memory-budget';

/** How much of the budget is in use, and how much of the allowance on disk. */
export type BudgetUsage = Readonly<
  Record<'memory' | 'disk', { readonly usedBytes: number; readonly bytesMax: number }>
>;
