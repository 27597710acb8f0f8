package interp

import "iter"

// coroutineDepth is what the goroutine of a coroutine takes of maxDepth. The limit of the heap does not see its stack.
const coroutineDepth = 16

// The results of coroutine.status.
const (
	suspended = "suspended"
	running   = "running"
	resuming  = "normal"
	dead      = "dead"
)

// Coroutine is a Lua thread. From its first resume on it has a goroutine, which runs only while its resumer waits.
type Coroutine struct {
	thread   thread // saved while it does not run
	status   string
	nesting  int     // that of the machine at the last resume
	transfer []Value // the arguments of the last resume or yield, or the final results

	next  func() (struct{}, bool)
	yield func(struct{}) bool
	stop  func()
}

// CoroutineLibrary returns the functions of the table coroutine.
func CoroutineLibrary() map[string]Native {
	return map[string]Native{
		"create": func(m *Machine) int { return m.Push(m.newCoroutine()) },
		"resume": func(m *Machine) int {
			results, thrown := m.resume(m.checkCoroutine(), m.Args(2))
			if thrown != nil {
				return m.Push(false, thrown.Value)
			}
			return m.Push(true) + m.Push(results...)
		},
		"running": func(m *Machine) int {
			if m.coroutine == nil {
				return m.Push(nil)
			}
			return m.Push(m.coroutine)
		},
		"status": func(m *Machine) int { return m.Push(m.checkCoroutine().status) },
		"wrap":   wrap,
		"yield":  yield,
	}
}

func (m *Machine) newCoroutine() *Coroutine {
	if f, _ := m.Arg(1).(*Function); f == nil {
		m.FailArg(1, "Lua function expected")
	}
	c := &Coroutine{status: suspended}
	c.thread = thread{stack: []Value{m.Arg(1)}, coroutine: c}
	return c
}

func (m *Machine) checkCoroutine() *Coroutine {
	c, ok := m.Arg(1).(*Coroutine)
	if !ok {
		m.FailArg(1, "coroutine expected")
		return &Coroutine{status: dead}
	}
	return c
}

func wrap(m *Machine) int {
	c := m.newCoroutine()
	return m.Push(NewFunction(func(m *Machine) int {
		results, thrown := m.resume(c, m.Args(1))
		if thrown == nil {
			return m.Push(results...)
		}
		if text, ok := ToString(thrown.Value); ok {
			return m.Fail("%s", text)
		}
		return m.Throw(thrown.Value)
	}))
}

// resume runs a coroutine until it yields or ends. It returns the values that it passes, or else what it has thrown.
func (m *Machine) resume(c *Coroutine, arguments []Value) ([]Value, *Error) {
	switch {
	case c.status != suspended:
		return nil, &Error{Value: "cannot resume " + c.status + " coroutine"}
	case m.nesting >= maxNesting:
		return nil, &Error{Value: "C stack overflow"}
	case c.next == nil:
		m.start(c)
	}
	resumer := m.thread
	if resumer.coroutine != nil {
		resumer.coroutine.status = resuming
	}
	m.nesting++
	m.thread, c.status, c.nesting, c.transfer = c.thread, running, m.nesting, arguments
	if _, yielded := c.next(); yielded {
		c.thread, c.status = m.thread, suspended
	} else {
		c.thread, c.status = thread{}, dead
		delete(m.coroutines, c)
	}
	m.nesting--
	if m.thread = resumer; resumer.coroutine != nil {
		resumer.coroutine.status = running
	}
	return c.transfer, m.catch()
}

func (m *Machine) start(c *Coroutine) {
	m.coroutines[c] = struct{}{}
	c.next, c.stop = iter.Pull(func(yield func(struct{}) bool) {
		c.yield = yield
		m.depth += coroutineDepth
		m.Push(c.transfer...)
		m.call(0, nil)
		m.depth -= coroutineDepth
		c.transfer = m.stack
	})
}

func yield(m *Machine) int {
	c := m.coroutine
	if c == nil || m.nesting != c.nesting {
		return m.Throw("attempt to yield across metamethod/C-call boundary")
	}
	if c.transfer = m.Args(1); !c.yield(struct{}{}) {
		return 0 // the run has ended, and the machine is aborted
	}
	return m.Push(c.transfer...)
}
