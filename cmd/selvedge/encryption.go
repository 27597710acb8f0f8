package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/node"
)

func (a *app) encryptionCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "encryption",
		Short:   "Generate encryption keys and inspect encrypted data",
		Example: "  selvedge encryption key\n  selvedge encryption status ./syd",
		Args:    cobra.NoArgs,
		RunE:    help,
	}
	c.AddCommand(a.encryptionKeyCommand(), a.encryptionStatusCommand(), a.encryptionReadCommand())
	return c
}

func (a *app) encryptionKeyCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "key",
		Short:   "Generate an encryption key for a location",
		Long:    "Generate an encryption key for a location, for the file that encryption.key-file names. It is shown once and kept nowhere.",
		Example: "  selvedge encryption key",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			key := node.NewEncryptionKey()
			return a.print(map[string]string{"key": key}, func(w io.Writer) { fmt.Fprintln(w, key) })
		},
	}
}

func (a *app) encryptionStatusCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "status FOLDER",
		Short: "Show how much of a data folder or a backup is encrypted, and with which key",
		Long: "Show how much of the data folder of a location or a backup is encrypted, and the name of the key that opens it. It reads the\n" +
			"folder on this machine, needs no key, and works while the location is running.",
		Example: "  selvedge encryption status ./syd",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			s, err := node.SurveyEncryption(args[0])
			if err != nil {
				return fmt.Errorf("encryption status: %w", err)
			}
			out := map[string]any{"key": s.Key, "encrypted": s.Files, "olderKey": s.Old, "plain": s.Plain}
			return a.print(out, func(w io.Writer) {
				t := &table{head: []string{"DATA", "FILES", "SIZE"}}
				t.add("encrypted", fmt.Sprint(s.Files.Files), binarySize(s.Files.Bytes))
				t.add("with an older key", fmt.Sprint(s.Old.Files), binarySize(s.Old.Bytes))
				t.add("in plain text", fmt.Sprint(s.Plain.Files), binarySize(s.Plain.Bytes))
				t.print(w)
				if s.Key != "" {
					fmt.Fprintf(w, "\nkey %s opens it\n", s.Key)
				}
			})
		},
	}
}

// encryptionReadCommand decrypts one file. For example, a location that was forcibly removed from the cluster saves its unreplicated
// writes in a "salvage" file, which an operator reads to recover them.
func (a *app) encryptionReadCommand() *cobra.Command {
	var e node.EncryptionConfig
	c := &cobra.Command{
		Use:     "read FILE --encryption-key-file KEYS",
		Short:   "Write an encrypted file of a data folder in plain text, such as a salvage file",
		Example: "  selvedge encryption read ./syd/salvage-acme-shop-1767225600000.jsonl --encryption-key-file ./syd.key",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := node.ReadEncrypted(args[0], e, a.out); err != nil {
				return fmt.Errorf("encryption read: %w", err)
			}
			return nil
		},
	}
	keyFileFlag(c, &e)
	return c
}

func keyFileFlag(c *cobra.Command, e *node.EncryptionConfig) {
	c.Flags().StringVar(&e.KeyFile, "encryption-key-file", "", "file with the encryption keys of the data")
}
