package coordination

// A task is work of the runtime that may take several slices: a replay, a listing, or a request with many keys. Each
// call runs one slice.
type task func(at Moment, out *Out) (done bool)

// startTask runs the first slice of t, which usually completes it.
func (rt *Runtime) startTask(t task, at Moment, out *Out) {
	if !t(at, out) {
		rt.tasks = append(rt.tasks, t)
		rt.wakeAt = min(rt.wakeAt, at.NextSlice())
	}
}

// continueTasks gives the tasks a slice in turn, until the budget is spent.
func (rt *Runtime) continueTasks(at Moment, out *Out) {
	for range len(rt.tasks) {
		t := rt.tasks[0]
		rt.tasks[0], rt.tasks = nil, rt.tasks[1:]
		rt.startTask(t, at, out)
		if at.Budget.Spent() {
			break
		}
	}
	if len(rt.tasks) > 0 {
		rt.wakeAt = min(rt.wakeAt, at.NextSlice())
	}
}
