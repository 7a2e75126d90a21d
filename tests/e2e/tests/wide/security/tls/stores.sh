#!/bin/sh
# Makes keys, certificates and stores in the current folder, in the ways of Kafka's documentation and of tutorials.
set -eu

keytool() { command keytool -J-XX:TieredStopAtLevel=1 -noprompt -storepass secret "$@"; }
self_signed() { openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout "$1.key" -out "$1.crt" -subj "$2" -addext "$3"; }
# Without extensions, OpenSSL before 3.2 makes a certificate of version 1.
sign() { issuer=$1 name=$2 && shift 2 && openssl x509 -req -in rsa.csr -CA "$issuer.crt" -CAkey "$issuer.key" -out "$name.crt" "$@"; }

self_signed ca /CN=ca basicConstraints=CA:TRUE
self_signed namesake /CN=ca basicConstraints=CA:TRUE
openssl req -nodes -newkey rsa:2048 -keyout rsa.key -out rsa.csr -subj /CN=localhost
echo subjectAltName=DNS:localhost >names
sign ca rsa
sign ca expired -days -1
sign namesake forged

# A client that is trusted by itself, and what it signs.
openssl req -nodes -newkey rsa:2048 -keyout listed.key -out listed.csr -subj /CN=listed
openssl x509 -req -in listed.csr -key listed.key -extfile names -out listed.crt
sign listed by-listed -extfile names
sign listed by-listed-1

# A chain with an intermediate authority, in the wrong order and as Windows saves it.
echo basicConstraints=CA:TRUE >authority
cp listed.key middle.key
openssl x509 -req -in listed.csr -subj /CN=middle -CA ca.crt -CAkey ca.key -extfile authority -out middle.crt
sign middle leaf -extfile names
{ printf '\357\273\277' && cat ca.crt middle.crt rsa.key leaf.crt | sed 's/$/\r/'; } >windows.pem

openssl rsa -in rsa.key -traditional | cat - rsa.crt >pkcs1.pem
openssl pkcs8 -topk8 -in rsa.key -passout pass:secret | cat - rsa.crt >aes.pem
openssl pkcs8 -topk8 -in rsa.key -passout pass:secret -v1 PBE-SHA1-3DES | cat - rsa.crt >des.pem
openssl pkcs12 -export -inkey rsa.key -in leaf.crt -certfile middle.crt -passout pass:secret -out openssl.p12
openssl pkcs12 -export -inkey rsa.key -in rsa.crt -passout pass:secret -legacy -out legacy.p12

keytool -genkeypair -keystore keytool.p12 -alias node -keyalg EC -dname CN=localhost
keytool -importkeystore -srckeystore keytool.p12 -srcstorepass secret -srcalias node -keystore keytool.jks -storetype JKS -destkeypass another
keytool -importcert -keystore trust.jks -storetype JKS -file ca.crt
keytool -importcert -keystore trust.p12 -file ca.crt

# Key stores that serve as trust stores. Only the key's own certificate counts, and not the CA of its chain.
openssl pkcs12 -export -inkey rsa.key -in rsa.crt -certfile ca.crt -name own -passout pass:secret -out trust.keyp12
keytool -importkeystore -srckeystore trust.keyp12 -srcstorepass secret -keystore trust.keyjks -storetype JKS
openssl x509 -req -in listed.csr -CA ca.crt -CAkey ca.key -extfile names -out sibling.crt
openssl pkcs12 -export -nokeys -in ca.crt -passout pass:secret -out trust.bundle

echo another >key-password
openssl pkcs12 -in keytool.p12 -passin pass:secret -nokeys | cat - ca.crt listed.crt >trust.pem
