package fabric

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

func TestIndexBuildRefusesTruncatedRecord(t *testing.T) {
	t.Parallel()
	build := indexBuild{index: &schema.Index{}}
	if err := build.add(layout.NewKeys(1).Document(nil, 1, "k"), []byte{0}); err == nil {
		t.Error("a record without text was indexed")
	}
}
