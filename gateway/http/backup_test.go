package http

import (
	"context"
	"testing"
)

const slowBackup = "/copies/slow" // it takes longer than any deadline

func (w *world) Backup(ctx context.Context, folder string) error {
	if _, limited := ctx.Deadline(); limited && folder == slowBackup {
		return context.DeadlineExceeded
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backups = append(w.backups, folder)
	return nil
}

func TestBackupHasNoDeadline(t *testing.T) {
	t.Parallel()
	newWorld(t).good(200, "POST", "/_api/backup", `{"path":"`+slowBackup+`"}`)
}
