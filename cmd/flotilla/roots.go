package main

// The container image has no CA certificates, and S3 endpoints need them. These apply only if the system has none.
import _ "golang.org/x/crypto/x509roots/fallback"
