import t from '@naru/testkit/tap';
import { parseSelectors, reviewedSelectors, selectorsToReview } from '../../src/authorization/selectors.ts';

await t.test("a request's selectors become the requirements of a SubjectAccessReview", async (t) => {
  const query = new URLSearchParams({ fieldSelector: 'x=1,y!=2', labelSelector: 'a=1,b notin (1,2),c,!d,e>1' });
  t.same(selectorsToReview(parseSelectors(query)), {
    fieldSelector: {
      requirements: [
        { key: 'x', operator: 'In', values: ['1'] },
        { key: 'y', operator: 'NotIn', values: ['2'] },
      ],
    },
    labelSelector: {
      requirements: [
        { key: 'a', operator: 'In', values: ['1'] },
        { key: 'b', operator: 'NotIn', values: ['1', '2'] },
        { key: 'c', operator: 'Exists' },
        { key: 'd', operator: 'DoesNotExist' },
      ],
    },
  });
  t.same(parseSelectors(new URLSearchParams({ labelSelector: 'a in (' })), {}, 'an invalid selector is dropped');
});

await t.test('unsupported and invalid requirements of a SubjectAccessReview are dropped', async (t) => {
  const supported = { key: 'a', operator: 'In', values: ['1'] };
  const dropped = [
    { key: 'b', operator: 'Future', values: ['1'] },
    { key: 'c', operator: 'In', values: [] },
  ];
  const reviewed = reviewedSelectors({
    fieldSelector: { requirements: [supported, ...dropped, { key: 'd', operator: 'In', values: ['1', '2'] }] },
    labelSelector: { requirements: [supported, ...dropped] },
  });
  t.same(reviewed.fieldSelector, [{ field: 'a', operator: '=', value: '1' }]);
  t.match(reviewed.labelSelector, [{ key: 'a', operator: 'in', values: ['1'] }]);
});
