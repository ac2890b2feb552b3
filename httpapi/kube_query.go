package httpapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"leasehold/lease"
	"leasehold/strictjson"
	"leasehold/utf8text"
)

// kubeIgnored are parameters that change nothing here.
var kubeIgnored = []string{"timeout", "fieldManager", "fieldValidation", "pretty", "includeObject"}

func kubeParams(more ...string) []string { return append(more, kubeIgnored...) }

var kubeListParams = kubeParams("limit", "continue", "resourceVersion", "resourceVersionMatch", "fieldSelector",
	"watch", "timeoutSeconds", "allowWatchBookmarks", "sendInitialEvents")

var kubeCount = strictjson.Bounds{What: "a whole number", Min: 0, Max: 1 << 31}

// kubeChecks validate the values of parameters. A fieldManager can be any text, and a fieldSelector
// is checked by the list that uses it.
var kubeChecks = map[string]func(name, value string) error{
	"watch":                checkKubeBool,
	"allowWatchBookmarks":  checkKubeBool,
	"sendInitialEvents":    checkKubeBool,
	"pretty":               checkKubeBool,
	"limit":                checkBounds(kubeCount),
	"timeoutSeconds":       checkBounds(kubeCount),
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

// withKubeChecks makes the routes validate their parameters before they run.
func withKubeChecks(routes []route) []route {
	for i, rt := range routes {
		routes[i].serve = func(s *Server, c *call) (response, error) {
			if err := c.checkKubeQuery(); err != nil {
				return response{}, err
			}
			return rt.serve(s, c)
		}
	}
	return routes
}

// checkKubeQuery validates the parameters, and removes empty ones, which Kubernetes treats as absent.
func (c *call) checkKubeQuery() error {
	maps.DeleteFunc(c.query, func(_, value string) bool { return value == "" })
	for _, name := range slices.Sorted(maps.Keys(c.query)) {
		if check := kubeChecks[name]; check != nil {
			if err := check(name, c.query[name]); err != nil {
				return err
			}
		}
	}
	switch watch := c.kubeBool("watch"); {
	case watch && c.query["continue"] != "":
		return &lease.FieldError{Field: "continue", Detail: "is not possible in a watch"}
	case !watch && c.query["sendInitialEvents"] != "":
		return &lease.FieldError{Field: "sendInitialEvents", Detail: "is possible only in a watch"}
	}
	return nil
}

var kubeBools = map[string]bool{"true": true, "1": true, "false": false, "0": false}

// kubeBool returns a parameter that checkKubeQuery has validated, or false if it is absent.
func (c *call) kubeBool(name string) bool { return kubeBools[strings.ToLower(c.query[name])] }

func checkKubeBool(name, value string) error {
	if _, ok := kubeBools[strings.ToLower(value)]; !ok {
		return badParameter(name, "true or false", value)
	}
	return nil
}

func checkBounds(bounds strictjson.Bounds) func(name, value string) error {
	return func(name, value string) error {
		_, err := parseInteger(name, value, bounds)
		return err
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

// kubeSelection is the set of Leases that a list or a watch is about.
type kubeSelection struct{ namespace, name kubeField }

// kubeField is the conditions on one field of a Lease. All of them must hold.
type kubeField struct{ is, isNot []string }

func (f kubeField) matches(value string) bool {
	return !slices.Contains(f.isNot, value) && !slices.ContainsFunc(f.is, func(want string) bool { return want != value })
}

// only returns the one value that can match, or "" if the conditions do not name one.
func (f kubeField) only() string {
	if len(f.is) == 0 {
		return ""
	}
	return f.is[0]
}

// selects reports whether a lease is a Lease, and is in the selection.
func (k kubeSelection) selects(name string) bool {
	namespace, rest, ok := strings.Cut(name, "/")
	return ok && !strings.Contains(rest, "/") && k.namespace.matches(namespace) && k.name.matches(rest)
}

// kubeSelection combines the namespace in the path with the terms of the fieldSelector.
func (c *call) kubeSelection() (k kubeSelection, err error) {
	if namespace := c.r.PathValue("namespace"); namespace != "" {
		if err := lease.CheckPrefix(namespace + "/"); err != nil {
			return k, err
		}
		k.namespace.is = []string{namespace}
	}
	fields := map[string]*kubeField{"metadata.namespace": &k.namespace, "metadata.name": &k.name}
	for term := range strings.SplitSeq(c.query["fieldSelector"], ",") {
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
