import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { Messages } from './messages-en.ts';

export type Selection = { readonly uid: string } | { readonly process: string };

/** An action and its shell equivalent. Without `path`, only the user can run it. */
export interface Action {
  readonly command: string;
  readonly path?: string;
  readonly body?: object;
}

export interface Page {
  readonly t: Messages;
  /** Opens the details panel, or closes it. */
  readonly select: (selection: Selection | undefined) => void;
  readonly showPod: (uid: string) => void;
  readonly run: (action: Action) => void;
}

export const PageContext = createContext<Page | undefined>(undefined);

export function usePage(): Page {
  const page = useContext(PageContext);
  if (page === undefined) throw new Error('usePage must be called inside App');
  return page;
}
