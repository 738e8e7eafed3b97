package config

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/security"
)

//go:embed page.md.tmpl
var pageTemplate string

// Markdown generates docs/reference/configuration.md from the tables of keys, by filling the {placeholders} of
// pageTemplate. Three kinds of key get their own sections: Inert keys, which are accepted but ignored;
// Unsupported keys, for which only the default is accepted; and the TLS and SASL keys of package security.
func Markdown() string {
	flags := map[string]string{}
	for _, k := range flagKeys {
		flags[k.key] = markdownCode("--" + k.flag)
	}
	var broker, rejected, prefixes []string
	for _, d := range allBrokerKeys() {
		if !d.Inert && !d.Unsupported && !security.Owns(d.Name) { // the others have their own sections
			broker = append(broker, markdownRow(d, flags[d.Name], typeName(d.Type), defaultCell(d), dynamicCell(d)))
		}
	}
	defs := slices.Concat(allBrokerKeys(), metadata.TopicConfigs(), metadata.GroupConfigs())
	for _, d := range defs {
		if d.Unsupported {
			rejected = append(rejected, fmt.Sprintf("| `%s`, except at its default | %s. |", d.Name, d.Doc))
		}
	}
	for _, prefix := range ignoredPrefixes {
		prefixes = append(prefixes, markdownCode(prefix))
	}
	// A security key without a description applies only to Java, so the page lists just its name.
	var secure, javaOnly []string
	for _, k := range security.Keys() {
		if k.Doc == "" {
			javaOnly = append(javaOnly, markdownCode(k.Name))
		} else {
			secure = append(secure, fmt.Sprintf("| `%s` | %s | %s |", k.Name, markdownCode(k.Default), k.Doc))
		}
	}
	return strings.NewReplacer(
		"{security}", strings.Join(secure, "\n"), "{java security}", strings.Join(javaOnly, ", "),
		"{broker}", strings.Join(broker, "\n"), "{topic}", overrideRows(metadata.TopicConfigs()), "{group}", overrideRows(metadata.GroupConfigs()),
		"{rejected}", strings.Join(rejected, "\n"), "{ignored}", ignoredRows(defs), "{prefixes}", strings.Join(prefixes, ", "),
	).Replace(pageTemplate)
}

// dynamicCell returns the table cell that says whether a key can be changed while the broker runs.
func dynamicCell(d *metadata.ConfigDef) string {
	if d.ReadOnly || slices.Contains(hostKeys, d) {
		return ""
	}
	return "yes"
}

// overrideRows lists the topic or group settings that take effect.
func overrideRows(defs []*metadata.ConfigDef) string {
	var rows []string
	for _, d := range defs {
		if !d.Inert && !d.Unsupported {
			rows = append(rows, markdownRow(d, typeName(d.Type), defaultCell(d)))
		}
	}
	return strings.Join(rows, "\n")
}

// ignoredRows lists the inert settings, in one row per reason.
func ignoredRows(defs []*metadata.ConfigDef) string {
	names := map[string][]string{}
	for _, d := range defs {
		if d.Inert {
			names[d.Doc] = append(names[d.Doc], markdownCode(d.Name))
		}
	}
	var rows []string
	for _, reason := range slices.Sorted(maps.Keys(names)) {
		rows = append(rows, fmt.Sprintf("| %s | %s |", reason, strings.Join(names[reason], ", ")))
	}
	return strings.Join(rows, "\n")
}

// markdownRow is a table row with cells between the key's name and its description.
func markdownRow(d *metadata.ConfigDef, cells ...string) string {
	return fmt.Sprintf("| `%s` | %s | %s |", d.Name, strings.Join(cells, " | "), d.Doc)
}

// allBrokerKeys returns the broker keys, sorted by name. Where hostKeys and the broker core define the same key, it
// returns the definition in hostKeys.
func allBrokerKeys() []*metadata.ConfigDef {
	keys := slices.Clone(hostKeys)
	for _, d := range metadata.BrokerConfigs() {
		if own, _ := lookupKey(d.Name); own == d {
			keys = append(keys, d)
		}
	}
	slices.SortFunc(keys, func(a, b *metadata.ConfigDef) int { return strings.Compare(a.Name, b.Name) })
	return keys
}

func typeName(t metadata.ConfigType) string {
	names := map[metadata.ConfigType]string{
		metadata.BooleanConfig: "boolean", metadata.StringConfig: "string", metadata.IntConfig: "int",
		metadata.ShortConfig: "short", metadata.LongConfig: "long", metadata.DoubleConfig: "double",
		metadata.ListConfig: "list", metadata.ClassConfig: "class", metadata.SecretConfig: "password",
	}
	return names[t]
}

func markdownCode(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

func defaultCell(d *metadata.ConfigDef) string {
	if metadata.FollowsSize(d.Name) {
		return "[by size](../operations/cluster.md#replication)"
	}
	return markdownCode(d.Default)
}
