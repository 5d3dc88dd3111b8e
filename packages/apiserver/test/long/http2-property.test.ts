// The comparison of HTTP/1.1 and HTTP/2, with more requests than in the default suite.
process.env['RUNS'] ??= '150';
await import('../http2-property.test.ts');
