// Package sets generates fault schedules. A [Set] is a group of related faults, and the same set
// and seed always produce the same schedule. The package does not inject faults itself. Start
// reading at sets.go; recipes.go defines the sets.
package sets
