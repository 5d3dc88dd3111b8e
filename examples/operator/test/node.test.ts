import { after, afterEach, before, beforeEach, test } from 'node:test';
import { defineTests } from './operator-tests.ts';

defineTests({ test, beforeAll: before, afterAll: after, beforeEach, afterEach });
