import { render } from 'preact';
import { takeToken } from './api.ts';
import { App } from './app.tsx';

void takeToken().then(() => render(<App />, document.body));
