package lease

import (
	"fmt"
	"reflect"
	"testing"
)

// hashedState has one record of every kind, and the fields of the table itself.
type hashedState struct {
	Held, Cooling, Shared Lease
	Waiter                Waiter
	Register              Register
	Ended                 Ended

	ClusterID          string
	Leader             Lead
	LeadEntry, Applied Entry
	EndedEver          uint64
	Level              int
}

func newHashedState() *hashedState {
	return &hashedState{
		Held: Lease{Grant: &Grant{}}, Cooling: Lease{Cooldown: &Cooldown{}}, Shared: Lease{Sharing: &Sharing{}},
		Register: Register{Writes: make([]RegisterWrite, 2)},
	}
}

func (s *hashedState) hash() uint64 {
	t := &Table{clusterID: s.ClusterID, leader: s.Leader, leadEntry: s.LeadEntry, applied: s.Applied, level: s.Level}
	t.ended.count = s.EndedEver
	for _, r := range []record{&s.Held, &s.Cooling, &s.Shared, &s.Waiter, &s.Register, &s.Ended} {
		t.hash.add(r)
	}
	return t.Hash()
}

// eachField calls visit for every string, number and flag in v. It uses reflection, so that it also finds
// the fields that are added later.
func eachField(path string, v reflect.Value, visit func(path string, field reflect.Value)) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			eachField(path, v.Elem(), visit)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			eachField(path+"."+v.Type().Field(i).Name, v.Field(i), visit)
		}
	case reflect.Array, reflect.Slice:
		for i := range v.Len() {
			eachField(fmt.Sprintf("%s[%d]", path, i), v.Index(i), visit)
		}
	default:
		visit(path, v)
	}
}

// setField gives a field a value that is not zero. Different values of n give a string or a number
// different values.
func setField(field reflect.Value, n int) {
	switch {
	case field.CanInt():
		field.SetInt(int64(n))
	case field.CanUint():
		field.SetUint(uint64(n))
	case field.Kind() == reflect.Bool:
		field.SetBool(true)
	default:
		field.SetString(fmt.Sprint(n))
	}
}

// Each state in this test has only one field that is not zero, and must have a hash of its own. The states
// all use the same value, so the hash must also show which field has that value.
func TestTable_Hash_SeesEveryField(t *testing.T) {
	s := newHashedState()
	seen := map[uint64]string{s.hash(): "no field"}
	eachField("state", reflect.ValueOf(s), func(path string, field reflect.Value) {
		setField(field, 2)
		if other, is := seen[s.hash()]; is {
			t.Errorf("setting %s gives the same hash as setting %s", path, other)
		}
		seen[s.hash()] = path
		field.SetZero()
	})
}

// Snapshots store the hash, and nodes of different versions compare it. If this test fails after you have
// added a field, the first hash must still be the same; see stateHash.
func TestTable_Hash_NeverChanges(t *testing.T) {
	s := newHashedState()
	if got, want := s.hash(), uint64(0xea268cc7c558b6e2); got != want {
		t.Errorf("with zero in every field, the hash is %#x, want %#x", got, want)
	}
	n := 0
	eachField("state", reflect.ValueOf(s), func(_ string, field reflect.Value) {
		n++
		setField(field, n)
	})
	if got, want := s.hash(), uint64(0xacc66e48cdb7c655); got != want {
		t.Errorf("with a value in every field, the hash is %#x, want %#x", got, want)
	}
}
