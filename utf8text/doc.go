// Package utf8text deals with text of users: it decodes what their editors and shells
// have written, in files and in bodies of requests, checks the names that they give, and
// shortens text for messages.
//
// Two nouns: text ([Plain], [Value], [Clip]) and names ([IsName]).
package utf8text
