/** The resource that crds/ferries.yaml defines. */
export const ferries = { group: 'example.com', version: 'v1', plural: 'ferries' } as const;

export interface Ferry {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly namespace: string;
    readonly uid: string;
    readonly resourceVersion: string;
    readonly generation: number;
    readonly finalizers?: string[];
    readonly deletionTimestamp?: string;
  };
  readonly spec: { readonly route: string; readonly image: string; readonly replicas: number };
  readonly status?: FerryStatus;
}

export interface FerryStatus {
  readonly phase: 'Pending' | 'Ready';
  readonly readyReplicas: number;
  readonly observedGeneration: number;
}
