"""Each vendor's exchange of a long-lived credential for a token."""

import time
from datetime import UTC, datetime

import account
from account import KEY, SECRET, TENANT, USER
from credentials import LIFETIME, authenticate, new_token, verify_basic, verify_jwt
from protocol import Response, require, route


def expiry():
    return datetime.fromtimestamp(time.time() + LIFETIME, UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def oauth_response(request, **extra):
    return {"access_token": new_token(request), "token_type": "Bearer", "expires_in": LIFETIME, **extra}


@route("yandex", "login", "/iam/v1/tokens")
def yandex(request):
    verify_jwt(request.json({"jwt": str})["jwt"], "PS256", {"iss": USER, "aud": account.YANDEX_AUDIENCE, "jti?": str})
    return {"iamToken": new_token(request), "expiresAt": expiry()}


@route("stackit", "login", "/token")
def stackit(request):
    form = request.form({"grant_type": "urn:ietf:params:oauth:grant-type:jwt-bearer", "assertion": str})
    claims = {"iss": account.STACKIT_ISSUER, "sub": USER, "aud": account.STACKIT_AUDIENCE, "jti": str}
    verify_jwt(form["assertion"], "RS512", claims)
    return oauth_response(request, refresh_token="unused")


@route("infisical", "login", "/api/v1/auth/universal-auth/login")
def infisical(request):
    authenticate(request.json({"clientId": str, "clientSecret": str}) == {"clientId": USER, "clientSecret": SECRET})
    return {"accessToken": new_token(request), "expiresIn": LIFETIME, "accessTokenMaxTTL": LIFETIME, "tokenType": "Bearer"}


@route("ibm", "login", "/identity/token")
def ibm(request):
    form = request.form({"grant_type": "urn:ibm:params:oauth:grant-type:apikey", "apikey": str, "response_type?": "cloud_iam"})
    authenticate(form["apikey"] == SECRET)
    return oauth_response(request)


@route("naver", "login", f"/kms/v1/keys/{KEY}/access-token")
def naver(request):
    authenticate(request.header("x-ncp-ocapi-token") == SECRET)
    hours = request.json({"accessTokenHours?": int}).get("accessTokenHours", 72)
    require(1 <= hours <= 17520, "accessTokenHours is out of range")
    return {"code": "SUCCESS", "data": {"accessToken": new_token(request)}}


@route("ciphertrust", "login", "/api/v1/auth/tokens")
def ciphertrust(request):
    body = request.json({"grant_type": "password", "username": str, "password": str, "labels?": list})
    authenticate((body["username"], body["password"]) == (USER, SECRET))
    return {"jwt": new_token(request), "duration": 300, "token_type": "Bearer", "refresh_token": "unused"}


@route("fortanix", "login", "/sys/v1/session/auth")
def fortanix(request):
    verify_basic(request)
    require(request.body in (b"", b"{}"), "unexpected body")
    return oauth_response(request, entity_id=TENANT)


@route("huawei", "login", "/v3/auth/tokens")
def huawei(request):
    user = {"domain": {"name": "acme"}, "name": str, "password": str}
    schema = {"identity": {"methods": ["password"], "password": {"user": user}}, "scope": {"project": {"id": TENANT}}}
    user = request.json({"auth": schema})["auth"]["identity"]["password"]["user"]
    authenticate((user["name"], user["password"]) == (USER, SECRET))
    return Response({"token": {"expires_at": expiry(), "methods": ["password"]}}, 201, {"X-Subject-Token": new_token(request)})


@route("akeyless", "login", "/auth")
def akeyless(request):
    # The SDK also sends its defaults for other access types.
    defaults = {"azure-cloud?": str, "gcp-audience?": str, "oci-auth-type?": str, "json?": bool}
    body = request.json({"access-id": str, "access-key": str, "access-type?": "access_key", **defaults})
    authenticate((body["access-id"], body["access-key"]) == (USER, SECRET))
    return {"token": new_token(request)}


@route("entrust", "login", f"/token/1.0/Login/{TENANT}/")
def entrust(request):
    authenticate(request.json({"username": str, "password": str}) == {"username": USER, "password": SECRET})
    return {"access_token": new_token(request), "expires_at": expiry(), "user": USER}
