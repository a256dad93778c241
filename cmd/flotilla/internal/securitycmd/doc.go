// Package securitycmd has the commands for certificates, users, ACLs, quotas and tenants.
package securitycmd
