// The default suite's property, with more runs.
process.env['RUNS'] ??= '300';
await import('../network-policy-model.test.ts');
