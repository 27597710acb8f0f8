package main

import (
	"context"
	"encoding/json"
	"sync"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// An export keeps the files of its documents in a folder. Each is named by its SHA-256, so no user's text becomes a path.

const (
	filesSuffix       = ".files" // follows the name of an export in that of its folder
	parallelTransfers = 8
)

// fileFolderFlags are the flags of export and import for that folder.
type fileFolderFlags struct {
	folder   string
	disabled bool
}

func (o *fileFolderFlags) bind(c *cobra.Command) {
	c.Flags().StringVar(&o.folder, "files", "", "folder for the files of the documents (default: FILE.files)")
	c.Flags().BoolVar(&o.disabled, "no-files", false, "leave out the files of the documents")
}

func (o *fileFolderFlags) check() error {
	if o.disabled && o.folder != "" {
		return usagef("--no-files contradicts --files")
	}
	return nil
}

// withoutFiles takes a document in which files were found, so it is an object.
func withoutFiles(document json.RawMessage) json.RawMessage {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(document, &members)
	delete(members, client.FilesMember)
	text, _ := json.Marshal(members)
	return text
}

// transferEach calls transfer for several items at once, until the first error.
func transferEach[T any](ctx context.Context, items []T, transfer func(context.Context, T) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var running sync.WaitGroup
	slots := make(chan struct{}, parallelTransfers)
	for _, item := range items {
		if slots <- struct{}{}; ctx.Err() != nil {
			break
		}
		running.Go(func() {
			if err := transfer(ctx, item); err != nil {
				cancel(err)
			}
			<-slots
		})
	}
	running.Wait()
	return context.Cause(ctx)
}
