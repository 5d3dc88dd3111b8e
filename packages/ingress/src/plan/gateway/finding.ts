/** A status condition without its lastTransitionTime and observedGeneration. */
export interface Finding {
  readonly type: string;
  readonly status: 'True' | 'False';
  readonly reason: string;
  readonly message: string;
}

export function yes(type: string, reason: string = type, message = ''): Finding {
  return { type, status: 'True', reason, message };
}

export function no(type: string, reason: string, message: string): Finding {
  return { type, status: 'False', reason, message };
}
