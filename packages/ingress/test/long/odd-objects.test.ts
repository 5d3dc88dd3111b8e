// The default suite's properties, with more runs.
process.env['RUNS'] ??= '100';
await import('../odd-objects.test.ts');
