# Certificates of the component cert-manager have the names of the Services as this overlay sets them. Where that component is not used,
# there is nothing to replace.
- source: { kind: Service, name: synod-acceptors }
  targets:
    - select: { kind: Certificate, name: synod-acceptor-tls }
      fieldPaths: [spec.dnsNames.0]
      options: { delimiter: '.', index: 1 }
- source: { kind: Service, name: synod-proposers }
  targets:
    - select: { kind: Certificate, name: synod-proposer-tls }
      fieldPaths: [spec.dnsNames.0]
      options: { delimiter: '.', index: 1 }
- source: { kind: Service, name: synod-learners }
  targets:
    - select: { kind: Certificate, name: synod-learner-tls }
      fieldPaths: [spec.dnsNames.0]
      options: { delimiter: '.', index: 1 }
- source: { kind: Service, name: synod-propose }
  targets:
    - select: { kind: Certificate, name: synod-proposer-tls }
      fieldPaths: [spec.dnsNames.1, spec.dnsNames.2, spec.dnsNames.3, spec.dnsNames.4]
      options: { delimiter: '.', index: 0 }
- source: { kind: Service, name: synod-read }
  targets:
    - select: { kind: Certificate, name: synod-learner-tls }
      fieldPaths: [spec.dnsNames.1, spec.dnsNames.2, spec.dnsNames.3, spec.dnsNames.4]
      options: { delimiter: '.', index: 0 }
- source: { kind: Service, name: synod-acceptors, fieldPath: metadata.namespace }
  targets:
    - select: { kind: Certificate, labelSelector: 'app.kubernetes.io/component in (acceptor,proposer,learner)' }
      fieldPaths: [spec.dnsNames.0]
      options: { delimiter: '.', index: 2 }
    - select: { kind: Certificate, labelSelector: 'app.kubernetes.io/component in (proposer,learner)' }
      fieldPaths: [spec.dnsNames.1, spec.dnsNames.2, spec.dnsNames.3]
      options: { delimiter: '.', index: 1 }
