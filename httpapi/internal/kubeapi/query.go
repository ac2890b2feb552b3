package kubeapi

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"leasehold/internal/strictjson"
	"leasehold/internal/utf8text"
	"leasehold/lease"
)

// ignoredParams are query parameters that every route accepts and that have no effect.
var ignoredParams = []string{"timeout", "fieldManager", "fieldValidation", "pretty", "includeObject"}

func params(more ...string) []string { return append(more, ignoredParams...) }

var listParams = params("limit", "continue", "resourceVersion", "resourceVersionMatch", "fieldSelector",
	"watch", "timeoutSeconds", "allowWatchBookmarks", "sendInitialEvents")

var (
	countBounds = strictjson.Bounds{What: "a whole number", Min: 0, Max: 1 << 31}
	anyIndex    = strictjson.Bounds{What: "a whole number", Min: 0, Max: math.MaxUint64}
)

// paramChecks validate the values of parameters. A fieldManager can be any text, and a fieldSelector
// is checked by the list that uses it.
var paramChecks = map[string]func(name, value string) error{
	"watch":                checkBool,
	"allowWatchBookmarks":  checkBool,
	"sendInitialEvents":    checkBool,
	"pretty":               checkBool,
	"limit":                checkBounds(countBounds),
	"timeoutSeconds":       checkBounds(countBounds),
	"resourceVersion":      checkBounds(anyIndex),
	"resourceVersionMatch": checkOneOf("NotOlderThan"), // old states are not kept, so Exact is impossible
	"fieldValidation":      checkOneOf("Ignore", "Warn", "Strict"),
	"includeObject":        checkOneOf("None", "Metadata", "Object"), // a row always has the whole object
	"timeout": func(name, value string) error {
		if d, err := time.ParseDuration(value); err != nil || d < 0 {
			return badParameter(name, "a duration such as 32s", value)
		}
		return nil
	},
	"continue": func(name, value string) error {
		if lease.CheckName(value) != nil {
			return badParameter(name, "the metadata.continue of the previous page", value)
		}
		return nil
	},
}

// checkQuery validates the parameters, and removes empty ones, which Kubernetes treats as absent.
func (r *Request) checkQuery() error {
	maps.DeleteFunc(r.Query, func(_, value string) bool { return value == "" })
	for _, name := range slices.Sorted(maps.Keys(r.Query)) {
		if check := paramChecks[name]; check != nil {
			if err := check(name, r.Query[name]); err != nil {
				return err
			}
		}
	}
	switch watch := r.boolParam("watch"); {
	case watch && r.Query["continue"] != "":
		return &lease.FieldError{Field: "continue", Detail: "is not supported in a watch"}
	case !watch && r.Query["sendInitialEvents"] != "":
		return &lease.FieldError{Field: "sendInitialEvents", Detail: "is supported only in a watch"}
	}
	return nil
}

var boolValues = map[string]bool{"true": true, "1": true, "false": false, "0": false}

// boolParam returns a parameter that checkQuery has validated, or false if it is absent.
func (r *Request) boolParam(name string) bool { return boolValues[strings.ToLower(r.Query[name])] }

// integerParam returns a parameter that checkQuery has validated, or 0 if it is absent.
func (r *Request) integerParam(name string) uint64 {
	n, _ := anyIndex.Parse(r.Query[name])
	return n
}

func checkBool(name, value string) error {
	if _, ok := boolValues[strings.ToLower(value)]; !ok {
		return badParameter(name, "true or false", value)
	}
	return nil
}

func checkBounds(bounds strictjson.Bounds) func(name, value string) error {
	return func(name, value string) error {
		if _, ok := bounds.Parse(value); !ok {
			return badParameter(name, bounds.String(), value)
		}
		return nil
	}
}

func checkOneOf(allowed ...string) func(name, value string) error {
	return func(name, value string) error {
		if !slices.Contains(allowed, value) {
			return badParameter(name, strings.Join(allowed, " or "), value)
		}
		return nil
	}
}

func badParameter(name, want, got string) error {
	return &lease.FieldError{Field: name, Detail: fmt.Sprintf("must be %s, not %q", want, utf8text.Clip(got))}
}

// selector selects the Leases of a list or a watch.
type selector struct{ namespace, name fieldConditions }

// fieldConditions contains the conditions on one field of a Lease. All conditions must hold.
type fieldConditions struct{ is, isNot []string }

func (f fieldConditions) matches(value string) bool {
	return !slices.Contains(f.isNot, value) && !slices.ContainsFunc(f.is, func(want string) bool { return want != value })
}

// only returns the only value that can match, or "" if no condition requires a specific value.
func (f fieldConditions) only() string {
	if len(f.is) == 0 {
		return ""
	}
	return f.is[0]
}

// selects reports whether a lease name has the form "namespace/name" and matches the selector.
// It never selects a slot, which has no valid name in Kubernetes.
func (k selector) selects(name string) bool {
	namespace, rest, ok := strings.Cut(name, "/")
	return ok && !strings.ContainsAny(rest, "/~") && k.namespace.matches(namespace) && k.name.matches(rest)
}

// parseSelection combines the namespace in the path with the terms of the fieldSelector parameter.
func (r *Request) parseSelection() (k selector, err error) {
	if namespace := r.HTTP.PathValue("namespace"); namespace != "" {
		if err := lease.CheckPrefix(namespace + "/"); err != nil {
			return k, err
		}
		k.namespace.is = []string{namespace}
	}
	fields := map[string]*fieldConditions{"metadata.namespace": &k.namespace, "metadata.name": &k.name}
	for term := range strings.SplitSeq(r.Query["fieldSelector"], ",") {
		if term == "" {
			continue
		}
		key, value, hasOperator := strings.Cut(term, "=")
		key, negated := strings.CutSuffix(key, "!")
		if !negated {
			value = strings.TrimPrefix(value, "=")
		}
		value = strings.ReplaceAll(value, `\=`, "=") // no name contains the other characters that have escapes
		switch field := fields[key]; {
		case field == nil || !hasOperator || strings.Contains(value, `\`):
			return k, badParameter("fieldSelector", "terms that compare metadata.name or metadata.namespace by =, == or !=", term)
		case negated:
			field.isNot = append(field.isNot, value)
		default:
			field.is = append(field.is, value)
		}
	}
	return k, nil
}
