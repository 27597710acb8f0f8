package rowfile

import (
	"io"

	"github.com/selvedge-db/selvedge/rowfile/parquetfile"
)

// ParquetWriter writes documents as Parquet, from which Open reads the same
// documents. Write adds a document, Close writes the file, and Abort discards
// it; a deferred Abort does nothing after Close. Nothing reaches the output
// before Close.
type ParquetWriter = parquetfile.Writer

// ParquetOptions specifies how to write Parquet.
type ParquetOptions struct {
	// TempDir is where the documents are kept until the columns are known. Empty is the temporary folder of the system.
	TempDir string
}

// NewParquetWriter starts a Parquet file.
func NewParquetWriter(w io.Writer, o ParquetOptions) (*ParquetWriter, error) {
	return parquetfile.NewWriter(w, o.TempDir)
}
