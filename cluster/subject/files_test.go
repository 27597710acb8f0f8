package subject

import (
	"bytes"
	"flag"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/fabric/files"
	"github.com/selvedge-db/selvedge/value"
)

var movedFileMiB = flag.Int("file-mib", 5, "the size of the file that is moved and erased")

func (s *testRegion) putFile(o files.Owner, name string, data []byte) error {
	w, err := files.NewWriter(s.w.Context(), s.Fabric, files.Upload{Owner: o})
	s.w.check(err)
	_, _ = w.Write(data) // Finish repeats the error
	d, err := w.Finish()
	if err == nil {
		s.w.check(s.write(o.Collection + " " + o.Key + " " + string(value.AppendJSON(nil, files.Attach(name, d)))))
	}
	return err
}

func (s *testRegion) wantFile(o files.Owner, name string, want []byte) {
	s.w.Helper()
	v := s.Fabric.View()
	defer func() { _ = v.Close() }()
	doc, _, err := v.Get(o.Collection, o.Key)
	s.w.check(err)
	d, _ := files.Find(value.Lazy(doc.Text), name)
	if got, err := files.ReadAll(v, o, d); err != nil || !bytes.Equal(got, want) {
		s.w.Fatalf("%s of %v has %d other bytes: %v", name, o, len(got), err)
	}
}

func TestFilesMoveAndAreErased(t *testing.T) {
	t.Parallel()
	for pageRows, size := range []int{*movedFileMiB << 20, files.ChunkBytes + 8} {
		withFixture(t, func(w *fixture) {
			w.eu.pageRows = pageRows
			defer w.start()()
			w.check(w.eu.write(ana, `people eu:ana2 {"region":"eu"}`, `orders eu:ana:1 {"of":"eu:ana"}`))
			person, order, other := files.Owner{Collection: "people", Key: "eu:ana"}, files.Owner{Collection: "orders", Key: "eu:ana:1"}, files.Owner{Collection: "people", Key: "eu:ana2"}
			large := bytes.Repeat([]byte(`"eu:ana"`), size/8)
			w.check(w.eu.putFile(person, "large", []byte("replaced")))
			w.check(w.eu.putFile(person, "large", large))
			w.check(w.eu.putFile(person, "empty", nil))
			w.check(w.eu.putFile(order, "small", large[:8]))
			w.check(w.eu.putFile(other, "small", large[:1]))
			w.repliesToLose.Store(1)
			var p MoveProgress
			for i := 0; !p.Complete && i < 100; i++ {
				var err error
				p, err = w.eu.Move(w.Context(), MoveRequest{Subject: person.Key, To: "us", ID: p.ID})
				w.check(err)
			}
			if err := w.eu.putFile(person, "late", large); fabric.CodeOf(err) != fabric.SubjectMoved {
				w.Fatalf("an upload to the old name: %v", err)
			}
			person.Key, order.Key = p.MovedTo, p.MovedTo+":1"
			w.us.wantFile(person, "large", large)
			w.us.wantFile(person, "empty", nil)
			w.us.wantFile(order, "small", large[:8])
			if receipt := w.erase(p.MovedTo, true); !receipt.Complete {
				w.Fatalf("%+v", receipt)
			}
			for _, collection := range []string{blob.Records, blob.Chunks} {
				w.eu.wantRows(collection, "", 1)
				w.us.wantRows(collection, "", 0)
			}
			w.eu.wantFile(other, "small", large[:1])
		})
	}
}
