package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/cmd/selvedge/places"
	"github.com/selvedge-db/selvedge/rowfile"
)

func (a *app) generateCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "generate",
		Short:   "Generate sample data",
		Example: "  selvedge generate places --out places.jsonl",
		Args:    cobra.NoArgs,
		RunE:    help,
	}
	c.AddCommand(a.generatePlacesCommand())
	return c
}

func (a *app) generatePlacesCommand() *cobra.Command {
	var count int
	var out, format string
	c := &cobra.Command{
		Use:   "places",
		Short: "Generate places of interest in real cities",
		Long:  "Generate places of interest in real cities, about 600 bytes each. The same number gives the same places every time;\ntheir keys are p1, p2, ...",
		Example: "  selvedge generate places --out places.jsonl\n" +
			"  selvedge generate places --count 10000 | selvedge import - --to places --format jsonl\n" +
			"  selvedge generate places --count 100 --format csv",
		Args: cobra.NoArgs,
		RunE: func(_ *cobra.Command, _ []string) error {
			if count < 0 {
				return usagef("--count %d: want zero or more", count)
			}
			write := places.WriteJSONL
			switch format {
			case rowfile.JSONL:
			case rowfile.CSV:
				write = places.WriteCSV
			default:
				return usagef("--format %q: want jsonl or csv", format)
			}
			return a.toFile(out, func(w io.Writer) error { return write(w, count) })
		},
	}
	c.Flags().IntVar(&count, "count", places.Default, "how many")
	c.Flags().StringVar(&out, "out", "-", "file to write, - for the standard output")
	c.Flags().StringVar(&format, "format", rowfile.JSONL, "jsonl or csv")
	return c
}
