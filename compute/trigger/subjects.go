package trigger

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
)

// timerKey returns the key of a fired timer's message: its id and, after a space, its data subject, by which an erasure finds it.
func (t *trigger) timerKey(timer function.Timer) string {
	f := t.env.Fabric
	subject := scope.FitSubjects(f.Scope.Region, timer.Subject, f.Limits().KeyBytes-len(timer.ID+" "))
	if subject == "" {
		return timer.ID
	}
	return timer.ID + " " + subject
}

// cutSubject returns the data subjects of a message, as in compute.Invocation, and the message as the function sees it.
func (h handler) cutSubject(fn *function.Function, m *stream.LeasedMessage) (subject, keySubject string, _ *stream.LeasedMessage) {
	regionName := h.env.Fabric.Scope.Region
	if regionName == "" {
		return "", "", m
	}
	id, subject, found := strings.Cut(string(m.Key), " ")
	if !found || h.consumer.Stream != fn.Name+TimersSuffix || !function.IsTimerID(id, m.EventTime) {
		return scope.Subject(regionName, string(m.Key)), scope.SubjectOfMessage(h.env.Fabric.Schema(), regionName, string(m.Key), m.Payload), m
	}
	fired := *m
	fired.Key = []byte(id)
	first, _, _ := strings.Cut(subject, "/") // see fabric.JoinSubjects
	return scope.Subject(regionName, first), fabric.SecondSubject(regionName, subject), &fired
}

// dropIfErased acknowledges a message of an erased subject that the stream still has: only the last pass of an erasure deletes a fired timer.
// Before that pass it waits only for the calls of actions that are running, so no later one may get its subject's data.
func (h handler) dropIfErased(ctx context.Context, fn *function.Function, m *stream.LeasedMessage) (dropped bool, _ error) {
	subject, _, _ := h.cutSubject(fn, m)
	if erased, err := h.consumer.IsErased(m, subject); err != nil || !erased {
		return false, err
	}
	return true, h.consumer.DB.Forward(ctx, m, h.consumer.DeadLetters, nil)
}
