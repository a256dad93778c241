package auth

import "context"

// CheckTokenKeys returns why the file with the keys of tokens would be refused now, or nil. It fetches no URL.
func (a *Authenticator) CheckTokenKeys(ctx context.Context) error {
	if a.tokens == nil || a.tokens.keys.from.Scheme != "file" {
		return nil
	}
	b, err := a.tokens.keys.load(ctx)
	if err == nil {
		_, err = parseKeySet(b)
	}
	return err
}
