package faults

import "leasehold/strictjson"

// FieldError reports an invalid field of a fault or a step.
//
// Deprecated: Use [strictjson.FieldError].
type FieldError = strictjson.FieldError
