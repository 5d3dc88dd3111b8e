import { formatFieldError, mirrorAnnotation, type Pod } from '@naru/api';
import { appArmorPrefix, validatePodAnnotationsUpdate } from '@naru/api/rules';
import t from '@naru/testkit/tap';

await t.test('an update may not add, change or remove the AppArmor and mirror pod annotations', async (t) => {
  const errorsOf = (key: string, before: string | undefined, after: string | undefined): string[] => {
    const pod = (value: string | undefined): Pod => ({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: value === undefined ? {} : { annotations: { [key]: value } },
    });
    return validatePodAnnotationsUpdate(pod(after), pod(before)).map(formatFieldError);
  };
  for (const [key, subject] of [
    [`${appArmorPrefix}c`, 'AppArmor annotations'],
    [mirrorAnnotation, 'mirror pod annotation'],
  ] as const) {
    const forbidden = `metadata.annotations[${key}]: Forbidden: may not`;
    t.same(errorsOf(key, 'a', 'a'), []);
    t.same(errorsOf(key, undefined, 'a'), [`${forbidden} add ${subject}`]);
    t.same(errorsOf(key, 'a', 'b'), [`${forbidden} remove or update ${subject}`]);
    t.same(errorsOf(key, 'a', undefined), [`${forbidden} remove or update ${subject}`]);
  }
  t.same(errorsOf('other', 'a', 'b'), []);
});
