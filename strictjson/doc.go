// Package strictjson reads the JSON objects of requests, fault schedules and the answers
// to batches, and refuses whatever could be a mistake.
//
// Three nouns:
//
//   - [Fields] are the members that an object may and must have;
//   - a [Reader] reads the value of one member at a time, by the method for its type;
//   - a [FieldError] is what every refusal is.
//
// encoding/json takes other spellings of a name, the last of two duplicates, null for
// any value and broken text. It cannot be told to be strict about these, and to pass
// over the text again to find them costs more than to read it once, here.
package strictjson
