package pipelinerunner_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/files"
)

func TestRowsNeitherCopyNorRemoveFiles(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`CREATE STREAM s (_key STRING, _files OBJECT); CREATE TABLE t (_key STRING, _files OBJECT); INSERT INTO t SELECT * FROM s;`)
		ctx := l.t.Context()
		w, err := files.NewWriter(ctx, l.fabric, files.Upload{Owner: files.Owner{Collection: "t", Key: "a"}})
		l.check(err)
		file, err := w.Finish()
		l.check(err)
		_, err = l.fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "t", "a", files.Attach("own", file))}})
		l.check(err)
		l.publish("s", `{"_key":"a"}`, `{"_key":"a","_files":{}}`, `{"_key":"b","_files":{"f":`+file.Value().String()+`}}`, `{"_key":"c","_files":{}}`)
		l.advance(15 * time.Second)
		if got := l.query("FOR d IN t SORT d._key RETURN d._files"); !strings.Contains(got, `{"own":`+file.Value().String()+`},null,{}`) {
			l.t.Errorf("the table has the files %s", got)
		}
	})
}
