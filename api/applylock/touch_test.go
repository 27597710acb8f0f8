package applylock

import (
	"context"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/reserved"
)

func TestEachTouchWritesTheLockAndKeepsItsHolder(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		lock := l.lock("")
		defer lock.Close()
		stored := func() string {
			v := l.fabric.View()
			defer func() { _ = v.Close() }()
			doc, _, err := v.Get(reserved.Application, lockKey)
			l.check(err)
			content, err := doc.Value()
			l.check(err)
			touched, _ := content.Get("touched")
			return touched.String()
		}
		for range 2 {
			l.check(lock.Fenced(l.Context(), func(ctx context.Context) error {
				before := stored()
				err := l.fabric.SchemaUpdate(ctx, Touch)
				if after := stored(); before != "null" || after != "true" {
					l.Errorf("the field went from %s to %s", before, after)
				}
				return err
			}))
			l.wantRefused("")
		}
	})
}

func TestStoredFormOfATouch(t *testing.T) {
	t.Parallel()
	writes, err := Touch(nil)
	if err != nil || len(writes) != 1 || writes[0].Key != "lock" || writes[0].Document.String() != `{"touched":true}` {
		t.Errorf("got %+v, %v", writes, err)
	}
}
