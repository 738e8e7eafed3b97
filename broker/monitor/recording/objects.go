package recording

// The recording of object store tasks and their results.

import (
	"fmt"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// objectResult codes the result of a task. Only the length of its payload is recorded, and it decodes as zeros.
func (c *coder) objectResult(r *objstore.Result) {
	number(c, &r.ID)
	c.err(&r.Err)
	c.bytes(&r.Meta)
	n := len(r.Payload)
	number(c, &n)
	if c.decoding && (n < 0 || n > maxBatchBytes) {
		c.fail()
	} else if c.decoding && n > 0 {
		r.Payload = make([]byte, n)
	}
	t := &r.Traffic
	for _, count := range []*int64{&t.Puts, &t.Gets, &t.Deletes, &t.Lists, &t.PutBytes, &t.GetBytes} {
		number(c, count)
	}
}

// Start implements broker.Objects.
func (e recordingEnv) Start(id objstore.TaskID, task objstore.Task) {
	c := e.beginOutput()
	text := task.String()
	number(c, &id)
	c.text(&text)
	e.finishOutput(kindObjectTask)
	e.recorder.env.Objects.Start(id, task)
}

// Start implements broker.Objects.
func (p *replayer) Start(id objstore.TaskID, task objstore.Task) {
	p.outputs = append(p.outputs, func() string { return fmt.Sprintf("object task %d: %s", id, task) })
}
