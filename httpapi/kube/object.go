package kube

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"leasehold/lease"
)

// TokenKey is the annotation with the fencing token, in decimal.
const TokenKey = "leasehold/token"

// Group is the API group and version of a Lease. The other constants are also defined by
// Kubernetes.
const (
	Group         = "coordination.k8s.io/v1"
	coreVersion   = "v1"
	metaVersion   = "meta.k8s.io/v1"
	microTime     = "2006-01-02T15:04:05.000000Z" // clients require exactly six fractional digits
	initialEndKey = "k8s.io/initial-events-end"
)

// Kind is the kind and API version of an object. Clients require both in every response.
type Kind struct {
	Kind       string `json:"kind"`
	APIVersion string `json:"apiVersion"`
}

// Lease is the Kubernetes object for a lease that is held.
type Lease struct {
	Kind
	Metadata Metadata `json:"metadata"`
	Spec     Spec     `json:"spec"`
}

// Metadata is the metadata of a Lease or a Namespace.
type Metadata struct {
	Name              string            `json:"name,omitempty"`
	Namespace         string            `json:"namespace,omitempty"`
	UID               string            `json:"uid,omitempty"`
	ResourceVersion   string            `json:"resourceVersion,omitempty"`
	CreationTimestamp string            `json:"creationTimestamp,omitempty"`
	Annotations       map[string]string `json:"annotations,omitempty"`
}

// Spec describes the holder and the duration of a Lease.
type Spec struct {
	HolderIdentity       string `json:"holderIdentity"`
	LeaseDurationSeconds int64  `json:"leaseDurationSeconds,omitempty"`
	AcquireTime          string `json:"acquireTime,omitempty"`
	RenewTime            string `json:"renewTime,omitempty"`
	// LeaseTransitions is always 0, because a Lease ends with its grant. The Java elector requires it.
	LeaseTransitions int32 `json:"leaseTransitions"`
}

// Of returns the Lease of a grant.
func Of(name string, g *lease.Grant) Lease {
	l := newLease(name, g.Token, g.Renewal)
	granted := time.UnixMilli(g.GrantedAt).UTC()
	l.Metadata.CreationTimestamp = granted.Format(time.RFC3339)
	l.Spec = Spec{
		HolderIdentity: g.Holder, LeaseDurationSeconds: int64((g.TTL + time.Second - 1) / time.Second),
		AcquireTime: granted.Format(microTime), RenewTime: time.UnixMilli(g.RenewedAt).UTC().Format(microTime),
	}
	return l
}

// Ended returns the Lease of a grant that an event has ended.
func Ended(e lease.Event) Lease {
	l := newLease(e.Name, e.Token, e.Index)
	l.Spec.HolderIdentity = e.Holder
	return l
}

func newLease(name string, token, version uint64) Lease {
	namespace, rest, _ := strings.Cut(name, "/")
	number := strconv.FormatUint(token, 10)
	return Lease{Kind: Kind{"Lease", Group}, Metadata: Metadata{
		Name: rest, Namespace: namespace, UID: number, ResourceVersion: strconv.FormatUint(version, 10),
		Annotations: map[string]string{TokenKey: number},
	}}
}

// Namespace is the Kubernetes object for the first segment of a lease name.
type Namespace struct {
	Kind
	Metadata Metadata `json:"metadata"`
}

// NewNamespace returns the object of a namespace.
func NewNamespace(name string) Namespace {
	return Namespace{Kind{"Namespace", coreVersion}, Metadata{Name: name}}
}

// List is a page of leases.
type List struct {
	Kind
	Metadata ListMetadata `json:"metadata"`
	Items    []Lease      `json:"items"`
}

// ListMetadata contains the log index of the state that a list shows, and where the next page
// starts.
type ListMetadata struct {
	ResourceVersion string `json:"resourceVersion,omitempty"`
	Continue        string `json:"continue,omitempty"`
}

// NewList returns a list that shows the state at index. The next page starts after the name next,
// which is empty on the last page.
func NewList(items []Lease, index uint64, next string) List {
	return List{Kind{"LeaseList", Group}, ListMetadata{strconv.FormatUint(index, 10), next}, items}
}

// Table is the format in which kubectl requests objects that it prints.
type Table struct {
	Kind
	Metadata ListMetadata `json:"metadata"`
	Columns  []Column     `json:"columnDefinitions"`
	Rows     []Row        `json:"rows"`
}

// Column describes a column of a Table.
type Column struct {
	Name        string `json:"name"`
	Type        string `json:"type"`
	Format      string `json:"format"`
	Description string `json:"description"`
	Priority    int    `json:"priority"`
}

// Row is a row of a Table.
type Row struct {
	Cells  []any `json:"cells"`
	Object Lease `json:"object"`
}

var columns = []Column{
	{Name: "Name", Type: "string", Format: "name", Description: "Name of the lease, without its namespace."},
	{Name: "Holder", Type: "string", Description: "Holder of the lease."},
	{Name: "Token", Type: "string", Description: "Fencing token of the grant."},
	{Name: "Duration", Type: "string", Description: "How long the grant lasts without a renewal."},
	{Name: "Renewed", Type: "string", Description: "Time of the last renewal."},
}

// TableOf converts a list into a table with one row for each Lease.
func TableOf(l List) Table {
	t := Table{Kind{"Table", metaVersion}, l.Metadata, columns, make([]Row, 0, len(l.Items))}
	for _, item := range l.Items {
		seconds := ""
		if item.Spec.LeaseDurationSeconds > 0 {
			seconds = strconv.FormatInt(item.Spec.LeaseDurationSeconds, 10) + "s"
		}
		t.Rows = append(t.Rows, Row{[]any{item.Metadata.Name, item.Spec.HolderIdentity, item.Metadata.UID, seconds, item.Spec.RenewTime}, item})
	}
	return t
}

// Change is one line of a watch. Its object is a [Lease], a [Table] or a [Status].
type Change struct {
	Type   string `json:"type"` // ADDED, MODIFIED, DELETED, BOOKMARK, ERROR
	Object any    `json:"object"`
}

// InitialEnd returns the bookmark that tells a watching client that all existing Leases have been
// sent.
func InitialEnd(index uint64) Change {
	return Change{"BOOKMARK", Lease{Kind: Kind{"Lease", Group}, Metadata: Metadata{
		ResourceVersion: strconv.FormatUint(index, 10), Annotations: map[string]string{initialEndKey: "true"},
	}}}
}

// Status is the body of an error response.
type Status struct {
	Kind
	Metadata struct{} `json:"metadata"`
	Status   string   `json:"status"`
	Code     int      `json:"code"`
	Reason   string   `json:"reason"`
	Message  string   `json:"message"`
}

// NewStatus returns the error for an HTTP status code. If the client was creating a Lease, a
// conflict is reported as AlreadyExists.
func NewStatus(code int, creating bool, message string) Status {
	reason := strings.ReplaceAll(http.StatusText(code), " ", "")
	if code == http.StatusConflict && creating {
		reason = "AlreadyExists"
	}
	return Status{Kind: Kind{"Status", coreVersion}, Status: "Failure", Code: code, Reason: reason, Message: message}
}
