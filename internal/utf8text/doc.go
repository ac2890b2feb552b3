// Package utf8text handles text from users that must be UTF-8, such as a request body or an environment
// variable. [Plain] and [Value] remove a byte-order mark, and refuse UTF-16. [IsName] validates the names
// of nodes and API keys, and [Clip] shortens text for error messages. Package textfile decodes files.
package utf8text
