//go:build !linux

package main

import "syscall"

// dieWithParent returns no attributes, because it relies on a feature of Linux.
func dieWithParent() *syscall.SysProcAttr { return nil }
