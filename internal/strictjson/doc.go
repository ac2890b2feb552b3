// Package strictjson decodes the JSON objects of requests, fault schedules and batch responses, and
// rejects any input that is likely to be a mistake.
//
// Start reading at [ReadObject] in object.go. It takes the allowed and required [Fields] of an
// object, and a callback that reads each value from a [Reader]. Every rejection is a [FieldError].
//
// encoding/json is too lenient for this purpose: it matches names case-insensitively, keeps the
// last of two duplicate fields, and accepts null for any value as well as invalid UTF-8. It has no
// options to reject these, and a second pass to find them would cost more than this decoder.
package strictjson
