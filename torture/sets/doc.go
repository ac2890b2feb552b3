// Package sets generates fault schedules. A [Set] is a group of related faults, and the same set
// and seed always produce the same schedule. The package does not inject faults itself. Start
// reading at sets.go; recipes.go defines the sets.
//
// This package is importable only for historical reasons, and is not meant for other programs.
package sets
