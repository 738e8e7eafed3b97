package offline

import (
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/server/config"
	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// dirFlags are the flags that name the data directories of a node.
type dirFlags struct {
	list  string // --data-dir
	file  string // --config
	flags *pflag.FlagSet
}

func (f *dirFlags) register(cmd *cobra.Command) {
	f.flags = cmd.Flags()
	f.flags.StringVar(&f.list, "data-dir", "./pawl-data", "the data directory, or several separated by commas")
	f.flags.StringVar(&f.file, "config", "", "take the directories from a server.properties file and the environment, as pawl serve does")
}

func (f *dirFlags) paths() ([]string, error) {
	if f.file == "" {
		return splitDirs(f.list)
	}
	if f.flags.Changed("data-dir") {
		return nil, cli.Usage("want either --data-dir or --config")
	}
	// Load the configuration as `pawl serve --config FILE` would.
	var serve config.Flags
	set := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	serve.Register(set)
	if err := set.Set("config", f.file); err != nil {
		return nil, err
	}
	c, err := serve.Load(os.Environ())
	if err != nil {
		return nil, cli.Usage("%v", err)
	}
	return append([]string{c.DataDir}, c.MoreDirs...), nil
}

// splitDirs splits a list as in log.dirs. A path that exists is not split at its commas.
func splitDirs(list string) ([]string, error) {
	if _, err := os.Stat(list); err == nil {
		return []string{list}, nil
	}
	paths := config.SplitDirs(list)
	if err := host.CheckDistinct(paths); err != nil {
		return nil, cli.Usage("%v", err)
	}
	return paths, nil
}

// A directory is an open data directory of a stopped node.
type directory struct {
	path  string
	files vfs.FS
}

// openAll opens the directories of one node. The one with the metadata log, if any, comes first.
func openAll(paths []string, open func(string) (vfs.FS, func(), error)) (dirs []directory, unlock func(), err error) {
	var unlocks []func()
	unlock = func() {
		for _, f := range unlocks {
			f()
		}
	}
	for _, path := range paths {
		files, unlockOne, err := open(path)
		if err != nil {
			unlock()
			return nil, nil, err
		}
		dirs = append(dirs, directory{path, files})
		unlocks = append(unlocks, unlockOne)
	}
	if len(dirs) == 1 {
		return dirs, unlock, nil
	}
	if i := slices.IndexFunc(paths, host.HoldsMetadataLog); i > 0 {
		dirs = slices.Concat(dirs[i:i+1], dirs[:i], dirs[i+1:])
	}
	if err := requireSameNode(dirs); err != nil {
		unlock()
		return nil, nil, err
	}
	return dirs, unlock, nil
}

// requireSameNode returns an error if the readable identities name different nodes or clusters.
func requireSameNode(dirs []directory) error {
	var first host.Identity
	var firstPath string
	for _, d := range dirs {
		id, _, err := host.CheckIdentity(d.files)
		if err != nil {
			continue
		}
		switch {
		case firstPath == "":
			first, firstPath = id, d.path
		case id.Node != first.Node || id.ClusterID != first.ClusterID:
			return fmt.Errorf("%s belongs to node %d of cluster %s, but %s to node %d of cluster %s; list the directories of one node",
				d.path, id.Node, id.ClusterID, firstPath, first.Node, first.ClusterID)
		}
	}
	return nil
}
