package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// membersNamed bounds the members that the preview of a reset names.
const membersNamed = 10

var removeMemberAction = action{
	Name: "remove-member", Group: "Groups", Title: "Remove a group's member", Button: "Remove member",
	Does: "group delete-member", plan: planRemoveMember, run: runRemoveMember, AuditAs: "group",
	About:  "Removes a dead member before its session expires. A member that still runs joins again.",
	Fields: []field{groupField, {Name: "member", Label: "Member ID", Kind: "exact"}},
}

func nameOfMember(m *api.GroupMember) string {
	return cmp.Or(m.InstanceID, m.ClientID, m.MemberID) + " at " + hostOfMember(m.ClientHost)
}

// noteMembers says in the preview of a reset which members prevent it.
func (p *plan) noteMembers(d *api.GroupDescription) {
	if len(d.Members) == 0 {
		return
	}
	p.Warnings = append(p.Warnings, "The group has "+plural(len(d.Members), "member")+
		". The reset is refused until all members have stopped, expired or been removed.")
	for i := range min(len(d.Members), membersNamed) {
		m := &d.Members[i]
		if m.SessionTimeout > 0 {
			p.Notes = append(p.Notes, fmt.Sprintf("If %s is dead, it expires within %s.", nameOfMember(m),
				durationOf(m.SessionTimeout)))
		}
		p.Links = append(p.Links,
			previewLink("Remove "+nameOfMember(m), "remove-member", "group", d.Group, "member", m.MemberID))
	}
}

func (f form) member(ctx context.Context, b Broker) (*api.GroupMember, error) {
	d, err := b.DescribeGroup(ctx, f["group"])
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(d.Members, func(m api.GroupMember) bool { return m.MemberID == f["member"] })
	if i < 0 {
		return nil, api.Errorf(api.CodeInvalidRequest, "group %q has no member %.300q", f["group"], f["member"])
	}
	return &d.Members[i], nil
}

func planRemoveMember(ctx context.Context, b Broker, f form) (plan, error) {
	m, err := f.member(ctx, b)
	if err != nil {
		return plan{}, err
	}
	p := plan{Text: fmt.Sprintf("Removes %s from group %s.", nameOfMember(m), f["group"]),
		Command: quotedCommand([]string{"group", "delete-member", "--", f["group"], m.MemberID})}
	return p, requirePermission(ctx, b, api.OpRead, api.ResourceGroup, f["group"])
}

func runRemoveMember(ctx context.Context, b Broker, f form) (string, error) {
	m, err := f.member(ctx, b)
	if err != nil {
		return "", err
	}
	ref := api.MemberRef{Group: f["group"], MemberID: m.MemberID, InstanceID: m.InstanceID, Generation: -1, Forward: true}
	return link("/group", "name", f["group"]), whole(b).LeaveGroup(ctx, ref)
}
