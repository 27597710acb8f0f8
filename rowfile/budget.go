package rowfile

// Budget lets a server bound what reading an input costs. An error of any method ends the reading.
type Budget interface {
	// Check is called for each piece of a decoder's output, however little input
	// produced it.
	Check() error
	// ReserveDecoder is called before each decoder that can take hundreds of MiB: zstd, zip, workbooks and Parquet. It may wait.
	ReserveDecoder() error
	// ReserveMemory is called before a reader of Parquet takes memory, with the total that the reader will hold afterwards. It may wait.
	ReserveMemory(total int64) error
	// ReserveDisk is called before bytes are written to a temporary file.
	ReserveDisk(bytes int) error
}

type unlimited struct{}

func (unlimited) Check() error              { return nil }
func (unlimited) ReserveDecoder() error     { return nil }
func (unlimited) ReserveMemory(int64) error { return nil }
func (unlimited) ReserveDisk(int) error     { return nil }

func (o *Options) budget() Budget {
	if o.Budget == nil {
		return unlimited{}
	}
	return o.Budget
}
