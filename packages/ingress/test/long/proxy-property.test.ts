// The default suite's properties, with more runs.
process.env['RUNS'] ??= '500';
await import('../proxy-property.test.ts');
