import t from '@naru/testkit/tap';
import { parsePackage } from '../api/parse-go.ts';

const core = `package v1
const IPv4Family Family = "IPv4"
`;

const source = `package v1

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Text about a boat.
// +structType=atomic
type Boat struct {
	metav1.TypeMeta \`json:",inline"\`
	// +listType=map
	// +listMapKey=name
	// +featureGate=Oars,Sails
	Crew []corev1.Sailor \`json:"crew,omitempty" patchStrategy:"merge" patchMergeKey:"name" protobuf:"bytes,2,rep,name=crew"\`

	// +optional
	// +default=ref(Ferry)
	Kind *Kind \`json:"kind" protobuf:"bytes,3,opt,name=kind"\`
	// Removed bool \`json:"removed"\`
	Cargo  map[Kind]int64 \`json:"cargo" protobuf:"bytes,5,rep,name=cargo"\`
	Hidden string         \`json:"-"\`
}

// +enum
type Kind string

type Flag string

const (
	Ferry   Kind = "Ferry"
	Raft         = Kind("Raft")
	Network      = Kind(corev1.IPv4Family)
	Red     Flag = "red"
)
`;

await t.test("a Go package's types are read with their tags and markers, and without their text", async (t) => {
  t.strictSame(parsePackage('boats.v1', [source], [core]), {
    'boats.v1.Boat': {
      mapType: 'atomic',
      fields: {
        TypeMeta: { type: 'meta.v1.TypeMeta', inline: true },
        crew: {
          type: '[]core.v1.Sailor',
          id: 2,
          omitempty: true,
          listType: 'map',
          listMapKeys: ['name'],
          patchStrategy: 'merge',
          patchMergeKey: 'name',
          featureGates: ['Oars', 'Sails'],
        },
        kind: { type: '*boats.v1.Kind', id: 3, default: 'Ferry' },
        cargo: { type: 'map[boats.v1.Kind]int64', id: 5, required: true },
      },
    },
    'boats.v1.Kind': { type: 'string', enum: ['Ferry', 'IPv4', 'Raft'] },
    'boats.v1.Flag': { type: 'string', values: ['red'] },
  });
});
