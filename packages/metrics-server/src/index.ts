export { start } from './server.ts';
