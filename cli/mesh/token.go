package mesh

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

const labToken = 365 * 24 * time.Hour

var errDeadToken = errors.New("the cluster no longer accepts its token, as after a new signing key; delete it, and apply it again")

// Secret returns the Secret by which a member reads the other one. That must have its Objects already.
func (p *Plan) Secret(ctx context.Context, member int, limit time.Duration) (Object, error) {
	peer := p.sides[1-member]
	peerName := p.Members[1-member].Name
	reader := readerName(p.Members[member].Name)

	token, authority, err := peer.token(ctx, reader, limit)
	if apierrors.IsNotFound(err) {
		err = errors.New("it does not exist; first apply that cluster's objects there")
	}
	if err == nil && peer.rejects(ctx, token) {
		err = errDeadToken
	}
	if err != nil {
		return Object{}, fmt.Errorf("read the Secret %s in %s: %w", reader, peerName, err)
	}

	// The address of the kubeconfig may have another authority than the addresses of the servers themselves.
	if !bytes.Contains(authority, bytes.TrimSpace(peer.authority)) {
		authority = slices.Concat(peer.authority, []byte("\n"), authority)
	}
	return peerSecret(p.sides[member].Namespace, peerName, token, authority), nil
}

// token returns the token of a service account, and the cluster's authority.
func (s *side) token(ctx context.Context, account string, limit time.Duration) (token, authority []byte, _ error) {
	namespace := "/api/v1/namespaces/" + s.Namespace
	if s.WithoutControllers {
		request := authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{ExpirationSeconds: new(int64(labToken.Seconds()))}}
		err := s.API.Post(ctx, namespace+"/serviceaccounts/"+account+"/token", request, &request)
		return []byte(request.Status.Token), nil, err
	}

	// A requested token would expire, on some platforms after a day.
	var secret corev1.Secret
	var unread error
	err := await(ctx, limit, func() error {
		unread = s.API.Get(ctx, namespace+"/secrets/"+account, &secret)
		if unread == nil && len(secret.Data[corev1.ServiceAccountTokenKey]) == 0 {
			return errors.New("it gets no token; check that kube-controller-manager runs, with its controller serviceaccount-token")
		}
		return nil
	})
	return secret.Data[corev1.ServiceAccountTokenKey], secret.Data[corev1.ServiceAccountRootCAKey], cmp.Or(err, unread)
}

// rejects reports whether the cluster says that a token is invalid. The first contact shows the same, but later.
// It is false if the cluster cannot be asked.
func (s *side) rejects(ctx context.Context, token []byte) bool {
	review := authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: string(token)}}
	err := s.API.Post(ctx, "/apis/authentication.k8s.io/v1/tokenreviews", review, &review)
	return err == nil && !review.Status.Authenticated
}

// copyToken gives a member the token by which it reads the other one.
func (p *Plan) copyToken(ctx context.Context, member int, limit time.Duration) error {
	secret, err := p.Secret(ctx, member, limit)
	if err != nil {
		return err
	}
	return p.putOwned(ctx, member, secret)
}

// renewToken revokes that token, and gives the member a new one.
func (p *Plan) renewToken(ctx context.Context, member int, limit time.Duration) error {
	issuer := p.sides[1-member]
	secret := readerSecret(issuer.Namespace, p.Members[member].Name)
	if err := issuer.API.Delete(ctx, secret.path(), ""); err != nil {
		return fmt.Errorf("delete the %s in %s: %w", secret, p.Members[1-member].Name, err)
	}
	if err := p.putOwned(ctx, 1-member, secret); err != nil {
		return err
	}
	return p.copyToken(ctx, member, limit)
}

// formerSecret returns the Secret by which a member has read the cluster that the other one replaces, if there is one.
func (p *Plan) formerSecret(ctx context.Context, member int) ([]Object, error) {
	s, other := p.sides[member], p.Members[1-member]
	if !other.Replaces {
		return nil, nil
	}

	var secret corev1.Secret
	switch err := s.API.Get(ctx, peerSecret(s.Namespace, other.Name, nil, nil).path(), &secret); {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read the Secret %s in %s: %w", secretName(other.Name), p.Members[member].Name, err)
	}
	return []Object{peerSecret(s.Namespace, other.Name, secret.Data[meshapi.TokenKey], secret.Data[meshapi.CAKey])}, nil
}
