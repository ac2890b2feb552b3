package clusterctl

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"leasehold/internal/plain"
)

// invocation describes how the user runs this program, so that advice can be pasted into their shell.
type invocation struct {
	executable string
	wrapper    string // empty unless a wrapper runs the command
}

func executable() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find this program: %w", err)
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	return path, nil
}

// repository returns the clone that contains the wrapper or this program, or "" if the program is
// installed elsewhere.
func (i invocation) repository() string {
	if i.wrapper != "" {
		return filepath.Dir(filepath.Dir(i.wrapper))
	}
	if root := filepath.Dir(filepath.Dir(i.executable)); exists(filepath.Join(root, "scripts", "cluster.sh")) {
		return root
	}
	return ""
}

// clusterDirectory returns the cluster directory. The path may be relative.
func (i invocation) clusterDirectory(getenv func(string) string) string {
	if dir := getenv(directoryVariable); dir != "" {
		return dir
	}
	return filepath.Join(i.repository(), "data", "cluster")
}

// program returns what the user types to run leasehold.
func (i invocation) program() string {
	if i.repository() != "" {
		return inRepository("bin", "leasehold")
	}
	if _, err := exec.LookPath("leasehold"); err != nil {
		here, _ := os.Stat(".")
		if dir, _ := os.Stat(filepath.Dir(i.executable)); os.SameFile(here, dir) {
			return "." + string(filepath.Separator) + "leasehold" // the user has just unpacked an archive
		}
	}
	return "leasehold"
}

// ProgramName returns what the user types to run leasehold again, given the first word of its command line.
func ProgramName(called string) string {
	if !onWindows {
		return plain.Word(called)
	}
	return invocation{executable: called}.program() // PowerShell passes the whole path, and does not run a quoted path
}

// name returns what the user types to run this command.
func (i invocation) name() string {
	if i.wrapper != "" {
		return inRepository("scripts", filepath.Base(i.wrapper))
	}
	return i.program() + " cluster"
}

// inRepository returns what the user types to run a program of the repository.
func inRepository(dir, program string) string {
	if onWindows { // without the dot, PowerShell may take the directory for the name of a module
		return `.\` + filepath.Join(dir, program)
	}
	return filepath.Join(dir, program)
}

// self returns how messages refer to this command.
func (i invocation) self() string {
	if i.wrapper != "" {
		return "this script"
	}
	return "this command"
}

// command returns a command line with these arguments. variables are pairs of a name and a value.
func (i invocation) command(args string, variables ...string) string {
	line := ""
	for ; len(variables) > 0; variables = variables[2:] {
		line += assignment(variables[0], variables[1])
		if onWindows {
			line += ";"
		}
		line += " "
	}
	return line + i.name() + " " + args
}

// sequence joins command lines into one.
func sequence(commands ...string) string {
	if onWindows { // Windows PowerShell has no &&
		return strings.Join(commands, "; ")
	}
	return strings.Join(commands, " && ")
}

// assignment returns the text that sets an environment variable in a POSIX shell, or on Windows in
// PowerShell.
func assignment(name, value string) string {
	switch {
	case onWindows:
		return "$env:" + name + "='" + strings.ReplaceAll(value, "'", "''") + "'"
	case value == "":
		return name + "="
	}
	return name + "=" + plain.Word(value)
}
