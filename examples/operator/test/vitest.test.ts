import { afterAll, afterEach, beforeAll, beforeEach, test, vi } from 'vitest';
import { defineTests } from './operator-tests.ts';

// Longer than the timeout of waitFor, whose error shows the object and its events.
vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });

defineTests({ test, beforeAll, afterAll, beforeEach, afterEach });
