package faults

import (
	"time"

	"leasehold/strictjson"
)

// FieldError reports an invalid field of a fault or a step.
//
// Deprecated: Use [strictjson.FieldError].
type FieldError = strictjson.FieldError

// MaxDuration is the longest duration of a fault that every released version accepts.
//
// Deprecated: Use [DurationLimit].
const MaxDuration = 10 * time.Minute
