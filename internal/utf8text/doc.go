// Package utf8text handles text that comes from users, in files and in request bodies. [Plain] and
// [Value] remove the byte-order mark that some editors and shells write, and detect UTF-16.
// [IsName] validates the names of nodes and API keys, and [Clip] shortens text for error messages.
//
// This package is importable only for historical reasons, and is not meant for other programs.
package utf8text
