// Package tablesaccess tests that ACLs and tenants apply to Iceberg tables, in the REST catalog and in the gRPC API.
package tablesaccess
