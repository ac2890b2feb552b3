// Package utf8text handles text that comes from users, in files and in request bodies. [Plain] and
// [Value] remove the byte-order mark that some editors and shells write, and detect UTF-16.
// [IsName] validates the names of nodes and API keys, and [Clip] shortens text for error messages.
package utf8text
