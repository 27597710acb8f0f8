// Package parquetfile reads the rows of Parquet files as JSON objects, and writes JSON objects as rows.
//
// # Guarantees
//
// What Writer writes, Reader reads as identical documents. Neither needs more memory for more rows.
//
// Reader accepts untrusted files. The library parquet-go decodes the metadata and the values, but its own file reader
// allocates any size that a file declares, and running out of memory is a crash that can't be recovered from. Reader
// therefore walks the pages itself and checks every size and count before the library sees it.
package parquetfile
