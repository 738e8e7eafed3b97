package offline

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/storage"
)

// isSetAsideDir reports whether a directory is a storage.SetAsideDir, and not a data directory of that name.
func isSetAsideDir(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "logs"))
	return filepath.Base(dir) == storage.SetAsideDir && err != nil
}

// exportSetAside exports the selected files of a storage.SetAsideDir. They never change, so the node may be running.
func (e *exporter) exportSetAside(dir string) error {
	dataDir := host.ReadOnly(filepath.Join(dir, ".."))
	files, err := storage.ListSetAside(dataDir)
	if err != nil {
		return err
	}
	if e.catalog = readCatalog(dataDir); e.catalog.err != nil {
		fmt.Fprintf(e.warnings, "topics are named by their ids: %v\n", e.catalog.err)
	}
	isSelected := func(f storage.SetAsideFile) bool { return e.isSelected(f.Log) }
	if len(files) > 0 && !slices.ContainsFunc(files, isSelected) {
		return fmt.Errorf("no file is selected; the first needs --topic %s", e.catalog.topicName(files[0].Log))
	}
	for _, f := range files {
		if !e.isSelected(f.Log) {
			fmt.Fprintf(e.warnings, "%s: skipped; --topic and --partition select it\n", e.catalog.partitionName(f.Log))
		} else if err := e.exportSegment(filepath.Join(dir, f.Name)); err != nil {
			return err
		}
	}
	return nil
}
