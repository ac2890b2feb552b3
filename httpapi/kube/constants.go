package kube

import "encoding/json"

// GitVersion is what `kubectl version` shows for the server. It must be a semantic version, and it
// claims no release of Kubernetes.
const GitVersion = "v0.0.0-leasehold"

// These are constant responses. kubectl requests Groups and Resources to discover the API. AnEvent
// is the response to a client that posts a Kubernetes Event, and NoEvents is the empty list of
// Events.
var (
	Groups = json.RawMessage(`{"kind":"APIGroupList","apiVersion":"v1","groups":[{"name":"coordination.k8s.io",` +
		`"versions":[{"groupVersion":"coordination.k8s.io/v1","version":"v1"}],"preferredVersion":{"groupVersion":"coordination.k8s.io/v1","version":"v1"}}]}`)
	Resources = json.RawMessage(`{"kind":"APIResourceList","apiVersion":"v1","groupVersion":"coordination.k8s.io/v1",` +
		`"resources":[{"name":"leases","singularName":"lease","namespaced":true,"kind":"Lease","verbs":["create","delete","get","list","update","watch"]}]}`)
	AnEvent  = json.RawMessage(`{"kind":"Event","apiVersion":"v1","metadata":{}}`)
	NoEvents = json.RawMessage(`{"kind":"EventList","apiVersion":"v1","metadata":{},"items":[]}`)
)
