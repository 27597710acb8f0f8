package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
	"github.com/selvedge-db/selvedge/region"
)

const (
	// sealsSuffix names the file beside an export that has a sealedField on each line.
	sealsSuffix = ".seals"
	sealWorkers = 16
)

// sealedField is an increase-only field of a document that was sealed: frozen for good, like the highest bid of a closed auction.
type sealedField struct {
	Key   string          `json:"_key"`
	Field string          `json:"field"`
	Value json.RawMessage `json:"value"`
}

// extractSeals writes the sealed fields of the exported documents to a second file, because the export does not record them.
func (o *collectionRestoreFlags) extractSeals(ctx context.Context, a *app, source *client.Client, file string) error {
	definition, err := readDefinitionFile(file + definitionSuffix)
	if err != nil {
		return err
	}
	invariants, _ := invariantsOf(&definition.Collection) // readDefinitionFile has checked them
	if o.rowsOnly || len(invariants.Increasing) == 0 {
		return nil
	}
	out, err := os.Create(file + sealsSuffix)
	if err != nil {
		return err
	}
	bar := progress.OfRows(a.err, "checked for seals", definition.Documents, false)
	defer bar.Close()
	err = visitJSONLines(ctx, file, func(ctx context.Context, document map[string]json.RawMessage) error {
		defer bar.Rows(1)
		var key string
		if err := json.Unmarshal(document["_key"], &key); err != nil {
			return fmt.Errorf("the key of a document: %w", err)
		}
		for _, field := range invariants.Increasing {
			seal, err := source.Sealing(ctx, o.name, key, field, false) // reads the seal's state
			if err == nil && seal.Sealed != "" {
				err = json.NewEncoder(out).Encode(sealedField{key, field, seal.Value})
			}
			if err != nil && client.NumOf(err) != client.NumDocumentNotFound { // it may have expired since the export
				return fmt.Errorf("the seal of %q in %q: %w", field, key, err)
			}
		}
		return nil
	})
	return errors.Join(err, out.Close())
}

var errValueChanged = errors.New("its value differs from the backup")

// restoreSeals seals a field only if it still has the value from the backup, because a seal cannot be taken back.
func (o *collectionRestoreFlags) restoreSeals(ctx context.Context, a *app, cluster *client.Client, file string) error {
	if _, err := os.Stat(file + sealsSuffix); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	bar := progress.OfRows(a.err, "sealed", 0, false)
	defer bar.Close()
	var warningMu sync.Mutex
	return visitJSONLines(ctx, file+sealsSuffix, func(ctx context.Context, want sealedField) error {
		if o.resharded {
			want.Key = region.BareKey(want.Key)
		}
		checkValue := func(seal client.Seal, err error) error {
			if err == nil && canonicalJSON(seal.Value) != canonicalJSON(want.Value) {
				return errValueChanged
			}
			return err
		}
		err := checkValue(cluster.Sealing(ctx, o.target, want.Key, want.Field, false))
		if err == nil { // check the value again, because a write may come between the two requests
			err = checkValue(cluster.Seal(ctx, o.target, want.Key, want.Field, false))
		}
		switch {
		case err == nil:
			bar.Rows(1)
		case client.NumOf(err) == client.NumDocumentNotFound: // it was skipped, or has expired
		case errors.Is(err, errValueChanged) && o.onError == "skip":
			warningMu.Lock()
			defer warningMu.Unlock()
			bar.Message(fmt.Sprintf("warning: the seal of %q in %q is not restored: %v", want.Field, want.Key, err))
		default:
			return fmt.Errorf("seal %q in %q: %w", want.Field, want.Key, err)
		}
		return nil
	})
}

// visitJSONLines calls visit for each value of a JSON Lines file, on up to sealWorkers goroutines. It stops at the first error.
func visitJSONLines[T any](ctx context.Context, file string, visit func(context.Context, T) error) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var workers sync.WaitGroup
	slots := make(chan struct{}, sealWorkers)
	for decoder := json.NewDecoder(in); ctx.Err() == nil; {
		var line T
		if err := decoder.Decode(&line); err != nil {
			if !errors.Is(err, io.EOF) {
				fail(err)
			}
			break
		}
		slots <- struct{}{}
		workers.Go(func() {
			if err := visit(ctx, line); err != nil {
				fail(err)
			}
			<-slots
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}
