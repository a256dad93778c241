package schemas

import (
	"errors"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Code is an error code of Confluent's registry. Its first three digits are the HTTP status. It is the cause of an
// api.Error, so errors.Is finds it.
type Code int32

// The codes. SubjectExists is Flotilla's own, for RegisterRequest.MustCreate.
const (
	Forbidden             Code = 40301
	SubjectNotFound       Code = 40401
	VersionNotFound       Code = 40402
	SchemaNotFound        Code = 40403
	SubjectSoftDeleted    Code = 40404
	SubjectNotSoftDeleted Code = 40405
	VersionSoftDeleted    Code = 40406
	VersionNotSoftDeleted Code = 40407
	LevelNotConfigured    Code = 40408
	ModeNotConfigured     Code = 40409
	Incompatible          Code = 409
	SubjectExists         Code = 40990
	InvalidSchema         Code = 42201
	InvalidVersion        Code = 42202
	InvalidLevel          Code = 42203
	InvalidMode           Code = 42204
	NotPermitted          Code = 42205
	ReferenceExists       Code = 42206
	IDMismatch            Code = 42207
	InvalidSubject        Code = 42208
	TooLarge              Code = 42209
	ContextNotEmpty       Code = 42211
)

func (c Code) Error() string { return fmt.Sprintf("schema registry error %d", int32(c)) }

// Errorf returns a refusal with this code. A retry does not help.
func (c Code) Errorf(format string, args ...any) error {
	return &api.Error{Code: api.CodeInvalidRequest, Message: fmt.Sprintf(format, args...), Cause: c}
}

// CodeOf returns the code of a refusal, or 0 for any other error, such as a registry without a leader.
func CodeOf(err error) Code {
	if err != nil && api.CodeOf(err) == api.CodeClusterNotAuthorized {
		return Forbidden
	}
	code, _ := errors.AsType[Code](err)
	return code
}
