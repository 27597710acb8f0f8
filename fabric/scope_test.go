package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// openScope opens a scope: the named region (geo-partition), or the parent fabric if name is empty. It has the collection c,
// whose field f chooses a row's region, and three data subjects (persons): one moving, one moved and one erased.
func openScope(t *testing.T, name string) *fabric.Fabric {
	t.Helper()
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	f, err := fabric.Open(fabric.Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}, Scope: fabric.Scope{Region: name}})
	check(nil, err)
	t.Cleanup(func() { _ = f.Close() })
	check(nil, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "shop", Name: "fra"}))
	check(f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPlacement: `{"by":"f"}`}}, nil))
	check(f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: fabric.SubjectsCollection, Type: fabric.DocumentCollection, System: true}, nil))
	for subject, record := range map[string]string{"eu:moving": `{"state":"moving"}`, "eu:moved": `{"state":"closed","to":"us:x"}`, "eu:erased": `{"state":"closed"}`} {
		write := fabric.NewWrite(fabric.Insert, fabric.SubjectsCollection, region.RecordKey(subject), value.Lazy([]byte(record)))
		check(f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{write}}))
	}
	return f
}

func TestWritesStayInTheirScope(t *testing.T) {
	t.Parallel()
	for name, commit := range map[string]func(*fabric.Fabric, fabric.Write) error{
		"single": func(f *fabric.Fabric, w fabric.Write) error {
			_, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{w}})
			return err
		},
		"interactive": func(f *fabric.Fabric, w fabric.Write) error {
			tx, err := f.Begin(fabric.TxOptions{})
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }()
			if _, err = tx.Write(w); err == nil {
				_, err = tx.Commit(t.Context(), fabric.TxCommit{})
			}
			return err
		},
	} {
		parent, eu := openScope(t, ""), openScope(t, "eu")
		for _, c := range []struct {
			in       *fabric.Fabric
			op       fabric.WriteOp
			key, doc string
			want     fabric.Code
		}{
			{parent, fabric.Insert, "", `{"f":"eu"}`, fabric.WrongScope},
			{eu, fabric.Insert, "", `{"f":"us"}`, fabric.WrongScope},
			{eu, fabric.Insert, "", `{}`, fabric.BadDocument},
			{eu, fabric.Insert, "eu:bob", `{"f":"us"}`, fabric.BadDocument},
			{eu, fabric.Insert, "", `{"_key":"ana","f":"eu"}`, ""},
			{eu, fabric.Insert, "", `{"f":"eu:ana"}`, ""},
			{eu, fabric.Update, "eu:ana", `{"n":1}`, ""},
			{eu, fabric.Update, "ana", `{"n":1}`, fabric.BadKey},
			{eu, fabric.Update, "eu:ana", `{"f":"us"}`, fabric.BadDocument},
			{eu, fabric.Replace, "eu:ana", `{}`, fabric.BadDocument},
			{eu, fabric.Insert, "", `{"f":"eu:moving"}`, fabric.SubjectMoving},
			{eu, fabric.Remove, "eu:moved:1", `{}`, fabric.SubjectMoved},
			{eu, fabric.Upsert, "erased", `{"f":"eu"}`, fabric.SubjectErased},
		} {
			doc, _ := value.Parse([]byte(c.doc), value.DefaultLimits)
			if err := commit(c.in, fabric.NewWrite(c.op, "c", c.key, doc)); fabric.CodeOf(err) != c.want || c.want == "" && err != nil {
				t.Errorf("%s: %q %s: got %v, want %q", name, c.key, c.doc, err, c.want)
			}
		}
	}
}
