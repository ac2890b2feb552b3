// Package strictjson decodes the JSON objects of requests and fault schedules, and rejects any input
// that is likely to be a mistake.
//
// Start reading at [ReadObject] in object.go. It takes the allowed and required [Fields] of an
// object, and a callback that reads each value from a [Reader]. Every rejection is a [FieldError].
//
// Package jsontext reads the syntax. encoding/json/v2 cannot replace the rest, because it accepts null
// for any value, has no required fields and no bounds, and describes errors in terms of Go types.
package strictjson
