package explore

import (
	"errors"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/sim/mutants"
)

func expectOK(t *testing.T, o Options) {
	t.Helper()
	results, err := Run(o)
	if err != nil {
		t.Fatal(err)
	}
	if last := results[len(results)-1]; last.Verdict != OK {
		t.Fatalf("%s\n%s", last.Violation.Check, last.Counterexample.Text())
	}
}

func TestOneFault(t *testing.T) {
	expectOK(t, Options{Replicas: 3, Records: 2, Elections: 2, Faults: 1, FaultKinds: FaultKinds()})
}

func TestQuorumCommit(t *testing.T) {
	quorum := []string{"pawl.commit=quorum"}
	expectOK(t, Options{Replicas: 3, Records: 2, Elections: 2, Faults: 1, FaultKinds: FaultKinds(), Topic: quorum})
	expectOK(t, Options{Replicas: 3, Records: 1, Elections: 1, Faults: 2, FaultKinds: []string{faultFence, faultRestore}, Topic: quorum})
	expectOK(t, Options{Replicas: 3, Records: 1, Elections: 1, Faults: 2, FaultKinds: []string{faultFence, faultSwitch}, Topic: []string{"pawl.commit=isr"}})
}

func TestRestoredDisk(t *testing.T) {
	expectOK(t, Options{Replicas: 3, Records: 1, Elections: 1, Faults: 2, FaultKinds: []string{faultPower, faultRestore}})
}

func TestReportFromBeforeADiscardedLog(t *testing.T) {
	expectOK(t, Options{Replicas: 3, Records: 2, Faults: 2, AlwaysSlow: true, FaultKinds: []string{faultCorrupt, faultLate}})
}

// TestMutantHasAShortestCounterexample runs TestRestoredDisk on a controller that does not compare logs.
func TestMutantHasAShortestCounterexample(t *testing.T) {
	root, _ := filepath.Abs("../../..")
	list, err := mutants.Load(filepath.Join(root, "sim", "mutants"))
	if err != nil {
		t.Fatal(err)
	}
	overlay, err := list[slices.IndexFunc(list, func(m mutants.Mutant) bool { return m.ID == "R30" })].Overlay(root, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	out, _ := exec.Command("go", "test", "-vet=off", "-timeout=0", "-overlay", overlay, "-run", "^TestRestoredDisk$", ".").CombinedOutput()
	for _, want := range []string{"*  5  all brokers crash and restart", "!  6  the controller unfences"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("want %q in:\n%s", want, out)
		}
	}
}

func TestALimitIsNoPass(t *testing.T) {
	results, _ := Run(Options{Replicas: 3, Records: 1, Continue: func(Progress) error { return errors.New("limit") }})
	if last := results[len(results)-1]; last.Verdict != Incomplete || last.Reason != "limit" {
		t.Fatalf("%+v", last)
	}
}

// TestGlueKnowsEveryField fails when a type that the search fills or reads in place of broker/partition gains a field.
func TestGlueKnowsEveryField(t *testing.T) {
	for value, fields := range map[any]int{
		new(replica.PartitionState): 12, new(replica.Node): 5, new(replica.Broker): 8, new(replica.Report): 6,
		new(replica.Proposal): 5, new(replica.Output): 2, new(replica.Position): 5, new(controller.CandidateLog): 8,
	} {
		if typ := reflect.TypeOf(value).Elem(); typ.NumField() != fields {
			t.Errorf("%v has %d fields, not %d: handle the change in node.go and control.go, then here", typ, typ.NumField(), fields)
		}
	}
}

func TestHashCoversEveryField(t *testing.T) {
	c := &cluster{Options: Options{Replicas: maxReplicas}}
	offsets := map[uint64]uintptr{c.hash(&state{}): 1 << 20}
	for _, p := range layoutOf(reflect.TypeFor[state]()) {
		var s state
		*(*byte)(unsafe.Add(unsafe.Pointer(&s), p.offset)) = 1
		if other, ok := offsets[c.hash(&s)]; ok {
			t.Errorf("the hash ignores the field at offset %d, or confuses it with that at %d", p.offset, other)
		}
		offsets[c.hash(&s)] = p.offset
	}
}

func TestClonesAreEqualAndIndependent(t *testing.T) {
	type inner struct {
		list []int16
		name string
	}
	type value struct {
		pointer *inner
		byKey   map[int]*inner
		array   [2][]inner
	}
	build := func() *value {
		return &value{&inner{list: []int16{1}}, map[int]*inner{1: {}, 2: {name: "a"}}, [2][]inner{1: {{list: []int16{2}}}}}
	}
	var in interner[value]
	id := in.intern(build())
	for i, change := range []func(*value){
		func(v *value) { v.pointer.list[0]++ },
		func(v *value) { v.pointer = nil },
		func(v *value) { v.byKey[2].name = "b" },
		func(v *value) { delete(v.byKey, 1) },
		func(v *value) { v.array[1][0].list[0]++ },
	} {
		c := in.clone(id)
		if in.intern(c) != id {
			t.Fatalf("%d: the clone differs", i)
		}
		if change(c); in.intern(c) == id || !reflect.DeepEqual(in.values[id], build()) {
			t.Fatalf("%d: the change is not seen, or has reached the original", i)
		}
	}
}
