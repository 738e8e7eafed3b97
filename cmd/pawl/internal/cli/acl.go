package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
)

// This file implements `pawl acl`.

const filterPatternHelp = "literal, prefixed, any, or match for every ACL that applies to the name (default any)"

const forceACLsHelp = "do not warn if you lose the permission to change ACLs"

// aclCommands implements pawl acl.
type aclCommands struct {
	console *Console
	conn    *Connection
}

func (ac aclCommands) command(connFlags *connectionFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "acl", Short: "Manage access control lists",
		Example: `  pawl acl create --principal alice --producer --topic orders
  pawl acl list`,
	}
	RequireSubcommand(cmd)
	connFlags.addTo(cmd)
	cmd.AddCommand(ac.aclCreate(), ac.aclList(), ac.aclDelete())
	return cmd
}

// kerberosName matches a principal with a realm, which unlike the domain of an email address is in upper case.
var kerberosName = regexp.MustCompile(`^(?:User:)?([\w.$-]+)(?:/[\w.-]+)?@[A-Z][A-Z0-9._-]*$`)

func (ac aclCommands) aclCreate() *cobra.Command {
	var f aclFlags
	var force bool
	cmd := &cobra.Command{
		Use: "create", Short: "Create ACLs", Args: Positional(),
		Long: `Create an ACL for each combination of principal, host, resource and operation. By default it allows
the operation from every host. An ACL that denies overrides all that allow.`,
		Example: `  pawl acl create --principal alice --consumer --topic orders --group billing
  pawl acl create --principal streams --operation all --pattern prefixed --topic wordcount- --group wordcount
  pawl acl create --principal '*' --deny --operation delete --topic orders`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			acls, err := f.aclsToCreate()
			if err != nil {
				return err
			}
			for _, principal := range f.principals {
				if m := kerberosName.FindStringSubmatch(principal); m != nil {
					fmt.Fprintf(ac.console.Err, "warning: %q matches no Kerberos login, whose user name has no realm; for those, name the user, such as User:%s\n", principal, m[1])
				}
			}
			return ac.runACLs(cmd.Context(), func(ctx context.Context, client *kgo.Client, acls []acl) ([]acl, error) {
				if !force {
					ac.warnOfLockout(ctx, client, acls, nil)
				}
				return ac.withAccessNotes(ctx, client, func() (added, removed []acl, err error) {
					added, err = createACLs(ctx, client, acls)
					return added, nil, err
				})
			}, acls)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, forceACLsHelp)
	f.register(cmd.Flags(), "literal or prefixed (default literal)")
	return cmd
}

func (ac aclCommands) aclList() *cobra.Command {
	var f aclFlags
	cmd := &cobra.Command{
		Use: "list", Short: "List the ACLs that match the flags", Args: Positional(),
		Example: `  pawl acl list --principal alice
  pawl acl list --topic orders --pattern match`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			filters, err := f.filters()
			if err != nil {
				return err
			}
			return ac.runACLs(cmd.Context(), describeACLs, filters)
		},
	}
	f.register(cmd.Flags(), filterPatternHelp)
	return cmd
}

func (ac aclCommands) aclDelete() *cobra.Command {
	var f aclFlags
	var all, force bool
	cmd := &cobra.Command{
		Use: "delete", Short: "Delete the ACLs that match the flags", Args: Positional(),
		Long:    "Delete and print the ACLs that pawl acl list shows for the same flags. Exits with 1 if there are none.",
		Example: "  pawl acl delete --principal alice --topic orders",
		RunE: func(cmd *cobra.Command, _ []string) error {
			filters, err := f.filters()
			if err != nil {
				return err
			}
			// A flag applies to all filters, so the first shows whether a principal or a resource was named.
			if !all && filters[0].Principal == "" && filters[0].Name == "" {
				return Usage("name a principal or a resource, or give --all")
			}
			return ac.runACLs(cmd.Context(), func(ctx context.Context, client *kgo.Client, filters []acl) ([]acl, error) {
				if !force {
					removed, _ := describeACLs(ctx, client, filters) // withAccessNotes reports the error
					ac.warnOfLockout(ctx, client, nil, removed)
				}
				return ac.withAccessNotes(ctx, client, func() (added, removed []acl, err error) {
					removed, err = deleteACLs(ctx, client, filters)
					return nil, removed, err
				})
			}, filters)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, forceACLsHelp)
	f.register(cmd.Flags(), filterPatternHelp)
	cmd.Flags().BoolVar(&all, "all", false, "allow a filter without a principal or resource")
	return cmd
}

// runACLs performs an action and prints the ACLs that it returns.
func (ac aclCommands) runACLs(ctx context.Context, action func(context.Context, *kgo.Client, []acl) ([]acl, error), input []acl) error {
	return ac.conn.WithClient(ctx, "", func(ctx context.Context, client *kgo.Client) error {
		acls, err := action(ctx, client, input)
		if err != nil {
			return err
		}
		acls = sortACLs(acls)
		return ac.console.Print(acls, func(w io.Writer) {
			Row(w, "PRINCIPAL", "HOST", "PERMISSION", "OPERATION", "RESOURCE", "PATTERN", "NAME")
			for _, entry := range acls {
				Row(w, entry.Principal, entry.Host, entry.Permission, entry.Operation, entry.ResourceType, entry.Pattern, entry.Name)
			}
		})
	})
}

// createACLs creates the ACLs and returns them. If only some fail, the error says how many were created.
func createACLs(ctx context.Context, client *kgo.Client, acls []acl) ([]acl, error) {
	if err := awaitController(ctx, client); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrCreateACLsRequest()
	for _, entry := range acls {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			Principal: entry.Principal, Host: entry.Host, PermissionType: entry.Permission, Operation: entry.Operation,
			ResourceType: entry.ResourceType, ResourcePatternType: entry.Pattern, ResourceName: entry.Name,
		})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	created := 0
	for _, result := range resp.Results {
		if result.ErrorCode == 0 {
			created++
		} else {
			err = responseError(result.ErrorCode, result.ErrorMessage)
		}
	}
	if err != nil && created > 0 {
		err = fmt.Errorf("%w, after creating %d of %d ACLs", err, created, len(acls))
	}
	return acls, err
}

func describeACLs(ctx context.Context, client *kgo.Client, filters []acl) ([]acl, error) {
	acls := []acl{}
	for _, f := range filters {
		req := kmsg.DescribeACLsRequest{
			Principal: nilIfEmpty(f.Principal), Host: nilIfEmpty(f.Host), PermissionType: f.Permission, Operation: f.Operation,
			ResourceType: f.ResourceType, ResourcePatternType: f.Pattern, ResourceName: nilIfEmpty(f.Name),
		}
		resp, err := req.RequestWith(ctx, client)
		if err == nil {
			err = responseError(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			return nil, err
		}
		for _, resource := range resp.Resources {
			for _, entry := range resource.ACLs {
				acls = append(acls, acl{entry.Principal, entry.Host, entry.PermissionType, entry.Operation, resource.ResourceType, resource.ResourcePatternType, resource.ResourceName})
			}
		}
	}
	return acls, nil
}

func deleteACLs(ctx context.Context, client *kgo.Client, filters []acl) (acls []acl, err error) {
	if err := awaitController(ctx, client); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, f := range filters {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			Principal: nilIfEmpty(f.Principal), Host: nilIfEmpty(f.Host), PermissionType: f.Permission, Operation: f.Operation,
			ResourceType: f.ResourceType, ResourcePatternType: f.Pattern, ResourceName: nilIfEmpty(f.Name),
		})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	for _, result := range resp.Results {
		if err := responseError(result.ErrorCode, result.ErrorMessage); err != nil {
			return nil, err
		}
		for _, entry := range result.MatchingACLs {
			if err := responseError(entry.ErrorCode, entry.ErrorMessage); err != nil {
				return nil, err
			}
			acls = append(acls, acl{entry.Principal, entry.Host, entry.PermissionType, entry.Operation, entry.ResourceType, entry.ResourcePatternType, entry.ResourceName})
		}
	}
	if len(acls) == 0 {
		return nil, errors.New("no ACL matches: see pawl acl list")
	}
	return acls, nil
}

// responseError returns the error for a response's code and message, or nil if the code is 0.
func responseError(code int16, message *string) error { return kclient.BrokerError(code, message) }

func nilIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
