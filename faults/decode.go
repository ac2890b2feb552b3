package faults

import (
	"slices"

	"leasehold/internal/strictjson"
)

// faultFields lists the fields of all kinds. [Fault.Validate] checks which fields a kind needs.
var (
	faultFields = strictjson.Fields{Names: []string{
		"fault", "duration_ms", "peers", "direction", "delay_ms", "jitter_ms", "percent", "count", "path", "shift_ms", "index",
	}}
	stepFields = strictjson.Fields{Names: slices.Concat([]string{"at_ms", "node"}, faultFields.Names)}
)

// Parse decodes and validates a fault that a node can inject into itself. Every error is a
// *[strictjson.FieldError].
func Parse(data []byte) (Fault, error) {
	var f Fault
	if err := strictjson.ReadObject(data, faultFields, f.read); err != nil {
		return Fault{}, err
	}
	if f.Kind.OfProcess() {
		return Fault{}, refuse("fault", "is %s, which a node cannot inject into itself; use it in a schedule instead", f.Kind)
	}
	return f, f.Validate()
}

// parseStep reads a line of a schedule.
func parseStep(data []byte) (Step, error) {
	var s Step
	timed := false // at_ms may be 0, so its presence is tracked separately
	err := strictjson.ReadObject(data, stepFields, func(r *strictjson.Reader, name string) (err error) {
		switch name {
		case "at_ms":
			timed = true
			s.AtMillis, err = r.Int(boundsOf[name].min, boundsOf[name].max)
		case "node":
			s.Node, err = text(r)
		default:
			err = s.Fault.read(r, name)
		}
		return err
	})
	switch {
	case err != nil:
		return Step{}, err
	case !timed:
		return Step{}, refuse("at_ms", "is missing; set it to the time of the step, in milliseconds after the start")
	}
	return s, s.Validate()
}

// read reads the value of one field.
func (f *Fault) read(r *strictjson.Reader, name string) (err error) {
	var word string
	switch name {
	case "fault":
		word, err = text(r)
		f.Kind = Kind(word)
	case "direction":
		word, err = text(r)
		f.Direction = Direction(word)
	case "path":
		f.Path, err = text(r)
	case "peers":
		f.Peers, err = r.Strings()
	case "percent":
		f.Percent, err = r.Int(1, 200) // Validate knows the bounds of the kind
	case "shift_ms":
		f.ShiftMillis, err = r.Int(boundsOf[name].min, boundsOf[name].max)
		if err == nil && f.ShiftMillis == 0 {
			err = r.Refuse("must not be 0")
		}
	case "duration_ms":
		f.DurationMillis, err = r.Int(boundsOf[name].min, boundsOf[name].max)
	case "delay_ms":
		f.DelayMillis, err = r.Int(boundsOf[name].min, boundsOf[name].max)
	case "jitter_ms":
		f.JitterMillis, err = r.Int(boundsOf[name].min, boundsOf[name].max)
	case "index":
		f.Index, err = r.Int(boundsOf[name].min, boundsOf[name].max)
	case "count":
		f.Count, err = r.Int(boundsOf[name].min, boundsOf[name].max)
	}
	return err
}

// text reads a non-empty string. A field without a value must be omitted.
func text(r *strictjson.Reader) (string, error) {
	s, err := r.String()
	if err == nil && s == "" {
		err = r.Refuse("is empty; omit the field if it has no value")
	}
	return s, err
}
