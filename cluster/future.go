package cluster

import (
	"reflect"
	"sync"

	"github.com/hashicorp/raft"
)

// setShutdownCh makes a future fail when stopped is closed. Otherwise a future that is in Raft's
// queue when its main goroutine ends, as it does when a vote cannot be saved, would block for
// ever. The library has a field for this, and sets it only in futures of other kinds.
func setShutdownCh(future raft.Future, stopped chan struct{}) {
	v := reflect.ValueOf(future)
	if v.Kind() != reflect.Pointer {
		return // there is none, or it has failed already
	}
	if index := shutdownField(v.Type().Elem()); index != nil {
		v.Elem().FieldByIndex(index).Set(reflect.ValueOf(stopped))
	}
}

// shutdownFields caches shutdownField, which is needed for every entry.
var shutdownFields sync.Map

// shutdownField returns the index of that field in a type of future, nil if it has none.
func shutdownField(future reflect.Type) []int {
	if index, ok := shutdownFields.Load(future); ok {
		return index.([]int)
	}
	field, _ := future.FieldByName("ShutdownCh")
	shutdownFields.Store(future, field.Index)
	return field.Index
}
