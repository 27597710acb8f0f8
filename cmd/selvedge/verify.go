package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/backup/s3"
)

func (a *app) verifyCommand() *cobra.Command {
	var encryption node.EncryptionConfig
	var bucket bucketFlags
	var listOnly bool
	c := &cobra.Command{
		Use:   "verify BACKUP",
		Short: "Check a backup or a data folder for damage",
		Long: "Check a backup, or the data folder of a stopped location: read the manifest, the write-ahead log and every\n" +
			"block of every table, and compare their checksums. It changes nothing, and exits with 1 if a file is damaged or missing.\n" +
			"An encrypted folder needs its key.\n\n" +
			"For a backup at s3://BUCKET/PATH it reads every object that a restore may need, and lists the times that can be restored.\n" + bucketHelp,
		Example: "  selvedge backup ./fra-2026-02-28\n  selvedge verify ./fra-2026-02-28",
		Args:    cobra.ExactArgs(1),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveFilterDirs
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkBackupSource(cmd, args[0], "list"); err != nil {
				return err
			}
			if s3.IsURL(args[0]) {
				return bucket.verify(cmd.Context(), a, args[0], encryption, listOnly)
			}
			bar := progress.OfBytes(a.err, "verified")
			report, err := node.Verify(cmd.Context(), args[0], encryption, bar.Set)
			bar.Close()
			if err != nil {
				return fmt.Errorf("verify: %w", err)
			}
			if err := a.printVerification(args[0], &report); err != nil {
				return err
			}
			if len(report.Damage) > 0 {
				return fmt.Errorf("verify: %s is damaged: use another backup, or replace the location with one that copies the data from the others", args[0])
			}
			return nil
		},
	}
	keyFileFlag(c, &encryption)
	bucket.bind(c)
	c.Flags().BoolVar(&listOnly, "list", false, "only list the times that a backup in an object store covers")
	return c
}

// printVerification prints the result of a check. Tails are the ends of write-ahead logs that a start would discard.
func (a *app) printVerification(folder string, report *node.Verification) error {
	damaged := []map[string]string{}
	for _, d := range report.Damage {
		damaged = append(damaged, map[string]string{"file": d.File, "error": d.Err.Error()})
	}
	result := map[string]any{"folder": folder, "tables": report.Tables, "bytes": report.Bytes, "clean": report.Clean, "damaged": damaged,
		"tails": append([]node.Tail{}, report.Tails...)}
	return a.print(result, func(w io.Writer) {
		for _, d := range report.Damage {
			fmt.Fprintf(w, "damaged: %v\n", d)
		}
		for _, tail := range report.Tails {
			fmt.Fprintf(w, "a start discards %s\n", tail)
		}
		if len(report.Damage) > 0 {
			return
		}
		fmt.Fprintf(w, "no damage in %s (tables: %d, %s)\n", folder, report.Tables, binarySize(report.Bytes))
		if !report.Clean {
			fmt.Fprintln(w, "it has no record of a clean stop, so the length of its write-ahead log was not checked")
		}
	})
}
