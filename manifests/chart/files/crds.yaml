# The metallb.io resources, for Kubernetes 1.25 and later. Where MetalLB's CRDs are installed, `vipring migrate` replaces them.
# Deleting a CRD deletes all its objects.
# Written by `make generate` from cluster/config/resources/.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ipaddresspools.metallb.io}
spec:
  group: metallb.io
  names: {kind: IPAddressPool, listKind: IPAddressPoolList, plural: ipaddresspools, singular: ipaddresspool}
  scope: Namespaced
  conversion: {strategy: None}
  versions:
  - name: v1beta1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - {name: Auto Assign, jsonPath: .spec.autoAssign, type: boolean}
    - {name: Avoid Buggy IPs, jsonPath: .spec.avoidBuggyIPs, type: boolean}
    - {name: Addresses, jsonPath: .spec.addresses, type: string}
    - {name: Valid, jsonPath: '.status.conditions[?(@.type=="Valid")].status', type: string}
    schema:
      openAPIV3Schema:
        type: object
        description: Addresses for Services. An advertisement has to select the pool, or nobody announces them.
        required: [spec]
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec:
            type: object
            description: Addresses for Services. An advertisement has to select the pool, or nobody announces them.
            required: [addresses]
            properties:
              addresses:
                type: array
                minItems: 1
                maxItems: 2048
                items:
                  type: string
                  maxLength: 100
                  x-kubernetes-validations:
                  - {rule: 'self.trim().matches(r''^(((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])[.]){3}(25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])(/0*(3[0-2]|[12]?[0-9])|[\s\v\x85\pZ]*-[\s\v\x85\pZ]*((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])[.]){3}(25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9]))|[0-9a-fA-F]*:[0-9a-fA-F:.]+(/0*(12[0-8]|(1[01]|[1-9])?[0-9])|[\s\v\x85\pZ]*-[\s\v\x85\pZ]*[0-9a-fA-F]*:[0-9a-fA-F:.]+))$'')', message: 'must be a CIDR such as 192.168.1.0/24, one address such as 192.168.1.240/32, or a range such as 192.168.1.240-192.168.1.250'}
                description: CIDRs and ranges.
              autoAssign: {type: boolean, default: true, description: 'False: only for Services that ask for it.'}
              avoidBuggyIPs: {type: boolean, default: false, description: Leave out x.x.x.0 and x.x.x.255.}
              serviceAllocation:
                type: object
                description: Keeps the pool for some Services. They get its addresses before those of other pools.
                properties:
                  priority: {type: integer, format: int64, minimum: -2147483648, maximum: 2147483647, description: 'Lower ones go first, and 0 last.'}
                  namespaces:
                    type: array
                    items: {type: string, maxLength: 253}
                    x-kubernetes-validations:
                    - {rule: '[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31].all(i, i >= size(self) || [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31].all(j, j >= i || self[i] != self[j]))', message: 'has a duplicate: each entry must be listed once'}
                    description: Namespaces whose Services may use the pool.
                  namespaceSelectors:
                    type: array
                    maxItems: 1024
                    items:
                      type: object
                      description: Selects what has all these labels and meets all these conditions. An empty one selects everything.
                      properties:
                        matchLabels:
                          type: object
                          additionalProperties: {type: string}
                        matchExpressions:
                          type: array
                          maxItems: 64
                          items:
                            type: object
                            description: A condition on one label.
                            required: [key, operator]
                            properties:
                              key: {type: string}
                              operator:
                                type: string
                                enum: [In, NotIn, Exists, DoesNotExist]
                                maxLength: 16
                              values:
                                type: array
                                items: {type: string}
                            x-kubernetes-validations:
                            - {rule: '(self.operator in [''In'', ''NotIn'']) == (has(self.values) && size(self.values) > 0)', message: 'In and NotIn need at least one value, Exists and DoesNotExist take none'}
                    description: More such namespaces, by their labels.
                  serviceSelectors:
                    type: array
                    maxItems: 1024
                    items:
                      type: object
                      description: Selects what has all these labels and meets all these conditions. An empty one selects everything.
                      properties:
                        matchLabels:
                          type: object
                          additionalProperties: {type: string}
                        matchExpressions:
                          type: array
                          maxItems: 64
                          items:
                            type: object
                            description: A condition on one label.
                            required: [key, operator]
                            properties:
                              key: {type: string}
                              operator:
                                type: string
                                enum: [In, NotIn, Exists, DoesNotExist]
                                maxLength: 16
                              values:
                                type: array
                                items: {type: string}
                            x-kubernetes-validations:
                            - {rule: '(self.operator in [''In'', ''NotIn'']) == (has(self.values) && size(self.values) > 0)', message: 'In and NotIn need at least one value, Exists and DoesNotExist take none'}
                    description: Only Services with such labels may use the pool.
          status:
            type: object
            description: How many addresses are in use and free, and whether the pool is valid.
            properties:
              conditions:
                type: array
                items:
                  type: object
                  description: Whether something holds, and why.
                  required: [type, status, reason, message]
                  properties:
                    type: {type: string}
                    status:
                      type: string
                      enum: ['True', 'False', Unknown]
                    reason: {type: string}
                    message: {type: string}
                    lastTransitionTime: {type: string, format: date-time}
                    observedGeneration: {type: integer, format: int64}
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
              assignedIPv4: {type: integer, format: int64}
              assignedIPv6: {type: integer, format: int64}
              availableIPv4: {type: integer, format: int64}
              availableIPv6: {type: integer, format: int64}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: l2advertisements.metallb.io}
spec:
  group: metallb.io
  names: {kind: L2Advertisement, listKind: L2AdvertisementList, plural: l2advertisements, singular: l2advertisement}
  scope: Namespaced
  conversion: {strategy: None}
  versions:
  - name: v1beta1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - {name: IPAddressPools, jsonPath: .spec.ipAddressPools, type: string}
    - {name: IPAddressPool Selectors, jsonPath: .spec.ipAddressPoolSelectors, type: string}
    - {name: Interfaces, jsonPath: .spec.interfaces, type: string}
    - {name: Node Selectors, jsonPath: .spec.nodeSelectors, type: string, priority: 10}
    - {name: Valid, jsonPath: '.status.conditions[?(@.type=="Valid")].status', type: string}
    schema:
      openAPIV3Schema:
        type: object
        description: One node answers for each address of these pools, by ARP or NDP.
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec:
            type: object
            description: One node answers for each address of these pools, by ARP or NDP.
            properties:
              ipAddressPools:
                type: array
                items: {type: string, maxLength: 253}
                x-kubernetes-validations:
                - {rule: '[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31].all(i, i >= size(self) || [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31].all(j, j >= i || self[i] != self[j]))', message: 'has a duplicate: each entry must be listed once'}
                description: 'Pools by name. Without names and selectors: all pools.'
              ipAddressPoolSelectors:
                type: array
                maxItems: 1024
                items:
                  type: object
                  description: Selects what has all these labels and meets all these conditions. An empty one selects everything.
                  properties:
                    matchLabels:
                      type: object
                      additionalProperties: {type: string}
                    matchExpressions:
                      type: array
                      maxItems: 64
                      items:
                        type: object
                        description: A condition on one label.
                        required: [key, operator]
                        properties:
                          key: {type: string}
                          operator:
                            type: string
                            enum: [In, NotIn, Exists, DoesNotExist]
                            maxLength: 16
                          values:
                            type: array
                            items: {type: string}
                        x-kubernetes-validations:
                        - {rule: '(self.operator in [''In'', ''NotIn'']) == (has(self.values) && size(self.values) > 0)', message: 'In and NotIn need at least one value, Exists and DoesNotExist take none'}
                description: More pools, by their labels.
              nodeSelectors:
                type: array
                maxItems: 1024
                items:
                  type: object
                  description: Selects what has all these labels and meets all these conditions. An empty one selects everything.
                  properties:
                    matchLabels:
                      type: object
                      additionalProperties: {type: string}
                    matchExpressions:
                      type: array
                      maxItems: 64
                      items:
                        type: object
                        description: A condition on one label.
                        required: [key, operator]
                        properties:
                          key: {type: string}
                          operator:
                            type: string
                            enum: [In, NotIn, Exists, DoesNotExist]
                            maxLength: 16
                          values:
                            type: array
                            items: {type: string}
                        x-kubernetes-validations:
                        - {rule: '(self.operator in [''In'', ''NotIn'']) == (has(self.values) && size(self.values) > 0)', message: 'In and NotIn need at least one value, Exists and DoesNotExist take none'}
                description: Only nodes with such labels announce.
              serviceSelectors:
                type: array
                maxItems: 1024
                items:
                  type: object
                  description: Selects what has all these labels and meets all these conditions. An empty one selects everything.
                  properties:
                    matchLabels:
                      type: object
                      additionalProperties: {type: string}
                    matchExpressions:
                      type: array
                      maxItems: 64
                      items:
                        type: object
                        description: A condition on one label.
                        required: [key, operator]
                        properties:
                          key: {type: string}
                          operator:
                            type: string
                            enum: [In, NotIn, Exists, DoesNotExist]
                            maxLength: 16
                          values:
                            type: array
                            items: {type: string}
                        x-kubernetes-validations:
                        - {rule: '(self.operator in [''In'', ''NotIn'']) == (has(self.values) && size(self.values) > 0)', message: 'In and NotIn need at least one value, Exists and DoesNotExist take none'}
                description: Only Services with such labels are announced.
              interfaces:
                type: array
                items: {type: string}
                description: Answer on these interfaces alone; exact names.
              preferredNodeSelectors:
                type: array
                maxItems: 1024
                items:
                  type: object
                  description: Nodes that own addresses before others. A node has the sum of the weights that select it.
                  required: [weight, preference]
                  properties:
                    weight: {type: integer, format: int64, minimum: 1, maximum: 100}
                    preference:
                      type: object
                      description: Selects what has all these labels and meets all these conditions. An empty one selects everything.
                      properties:
                        matchLabels:
                          type: object
                          additionalProperties: {type: string}
                        matchExpressions:
                          type: array
                          maxItems: 64
                          items:
                            type: object
                            description: A condition on one label.
                            required: [key, operator]
                            properties:
                              key: {type: string}
                              operator:
                                type: string
                                enum: [In, NotIn, Exists, DoesNotExist]
                                maxLength: 16
                              values:
                                type: array
                                items: {type: string}
                            x-kubernetes-validations:
                            - {rule: '(self.operator in [''In'', ''NotIn'']) == (has(self.values) && size(self.values) > 0)', message: 'In and NotIn need at least one value, Exists and DoesNotExist take none'}
          status:
            type: object
            description: The condition Valid says what the controller thinks of this object among all others.
            properties:
              conditions:
                type: array
                items:
                  type: object
                  description: Whether something holds, and why.
                  required: [type, status, reason, message]
                  properties:
                    type: {type: string}
                    status:
                      type: string
                      enum: ['True', 'False', Unknown]
                    reason: {type: string}
                    message: {type: string}
                    lastTransitionTime: {type: string, format: date-time}
                    observedGeneration: {type: integer, format: int64}
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: bgpadvertisements.metallb.io}
spec:
  group: metallb.io
  names: {kind: BGPAdvertisement, listKind: BGPAdvertisementList, plural: bgpadvertisements, singular: bgpadvertisement}
  scope: Namespaced
  conversion: {strategy: None}
  versions:
  - name: v1beta1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - {name: IPAddressPools, jsonPath: .spec.ipAddressPools, type: string}
    - {name: IPAddressPool Selectors, jsonPath: .spec.ipAddressPoolSelectors, type: string}
    - {name: Peers, jsonPath: .spec.peers, type: string}
    - {name: Node Selectors, jsonPath: .spec.nodeSelectors, type: string, priority: 10}
    - {name: Valid, jsonPath: '.status.conditions[?(@.type=="Valid")].status', type: string}
    schema:
      openAPIV3Schema:
        type: object
        description: Nodes announce the addresses of these pools to BGP routers.
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec:
            type: object
            description: Nodes announce the addresses of these pools to BGP routers.
            properties:
              ipAddressPools:
                type: array
                items: {type: string, maxLength: 253}
                x-kubernetes-validations:
                - {rule: '[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31].all(i, i >= size(self) || [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31].all(j, j >= i || self[i] != self[j]))', message: 'has a duplicate: each entry must be listed once'}
                description: 'Pools by name. Without names and selectors: all pools.'
              ipAddressPoolSelectors:
                type: array
                maxItems: 1024
                items:
                  type: object
                  description: Selects what has all these labels and meets all these conditions. An empty one selects everything.
                  properties:
                    matchLabels:
                      type: object
                      additionalProperties: {type: string}
                    matchExpressions:
                      type: array
                      maxItems: 64
                      items:
                        type: object
                        description: A condition on one label.
                        required: [key, operator]
                        properties:
                          key: {type: string}
                          operator:
                            type: string
                            enum: [In, NotIn, Exists, DoesNotExist]
                            maxLength: 16
                          values:
                            type: array
                            items: {type: string}
                        x-kubernetes-validations:
                        - {rule: '(self.operator in [''In'', ''NotIn'']) == (has(self.values) && size(self.values) > 0)', message: 'In and NotIn need at least one value, Exists and DoesNotExist take none'}
                description: More pools, by their labels.
              nodeSelectors:
                type: array
                maxItems: 1024
                items:
                  type: object
                  description: Selects what has all these labels and meets all these conditions. An empty one selects everything.
                  properties:
                    matchLabels:
                      type: object
                      additionalProperties: {type: string}
                    matchExpressions:
                      type: array
                      maxItems: 64
                      items:
                        type: object
                        description: A condition on one label.
                        required: [key, operator]
                        properties:
                          key: {type: string}
                          operator:
                            type: string
                            enum: [In, NotIn, Exists, DoesNotExist]
                            maxLength: 16
                          values:
                            type: array
                            items: {type: string}
                        x-kubernetes-validations:
                        - {rule: '(self.operator in [''In'', ''NotIn'']) == (has(self.values) && size(self.values) > 0)', message: 'In and NotIn need at least one value, Exists and DoesNotExist take none'}
                description: Only nodes with such labels announce.
              serviceSelectors:
                type: array
                maxItems: 1024
                items:
                  type: object
                  description: Selects what has all these labels and meets all these conditions. An empty one selects everything.
                  properties:
                    matchLabels:
                      type: object
                      additionalProperties: {type: string}
                    matchExpressions:
                      type: array
                      maxItems: 64
                      items:
                        type: object
                        description: A condition on one label.
                        required: [key, operator]
                        properties:
                          key: {type: string}
                          operator:
                            type: string
                            enum: [In, NotIn, Exists, DoesNotExist]
                            maxLength: 16
                          values:
                            type: array
                            items: {type: string}
                        x-kubernetes-validations:
                        - {rule: '(self.operator in [''In'', ''NotIn'']) == (has(self.values) && size(self.values) > 0)', message: 'In and NotIn need at least one value, Exists and DoesNotExist take none'}
                description: Only Services with such labels are announced.
              aggregationLength: {type: integer, format: int64, minimum: 1, maximum: 32, default: 32, description: Length of IPv4 routes.}
              aggregationLengthV6: {type: integer, format: int64, minimum: 0, maximum: 128, default: 128, description: Length of IPv6 routes.}
              localPref: {type: integer, format: int64, minimum: 0, maximum: 4294967295, description: 'LOCAL_PREF, for routers of the same AS.'}
              communities:
                type: array
                maxItems: 128
                items:
                  type: string
                  maxLength: 253
                  x-kubernetes-validations:
                  - {rule: '!self.matches(''^([0-9]+:[0-9]+|large(:[0-9]+){3})$'') || self.matches(''^(0*([0-5]?[0-9]{1,4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5]):0*([0-5]?[0-9]{1,4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])|large(:0*[0-9]{1,10}){3})$'')', message: 'must be two numbers of 16 bits such as 64512:100, or three of 32 bits such as large:64512:1:2, or an alias'}
                x-kubernetes-validations:
                - {rule: '[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31].all(i, i >= size(self) || [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31].all(j, j >= i || self[i] != self[j]))', message: 'has a duplicate: each entry must be listed once'}
                description: Communities of the routes, or their aliases.
              peers:
                type: array
                items: {type: string, maxLength: 253}
                x-kubernetes-validations:
                - {rule: '[0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31].all(i, i >= size(self) || [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31].all(j, j >= i || self[i] != self[j]))', message: 'has a duplicate: each entry must be listed once'}
                description: Only these BGPPeers get the routes.
              asPathPrepend: {type: integer, format: int64, minimum: 1, maximum: 10, description: Extra copies of the nodes' AS in the AS path.}
            x-kubernetes-validations:
            - {rule: '!has(self.serviceSelectors) || size(self.serviceSelectors) == 0 || (self.aggregationLength == 32 && self.aggregationLengthV6 == 128)', message: serviceSelectors need aggregationLength 32 and aggregationLengthV6 128}
          status:
            type: object
            description: The condition Valid says what the controller thinks of this object among all others.
            properties:
              conditions:
                type: array
                items:
                  type: object
                  description: Whether something holds, and why.
                  required: [type, status, reason, message]
                  properties:
                    type: {type: string}
                    status:
                      type: string
                      enum: ['True', 'False', Unknown]
                    reason: {type: string}
                    message: {type: string}
                    lastTransitionTime: {type: string, format: date-time}
                    observedGeneration: {type: integer, format: int64}
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: bgppeers.metallb.io}
spec:
  group: metallb.io
  names: {kind: BGPPeer, listKind: BGPPeerList, plural: bgppeers, singular: bgppeer}
  scope: Namespaced
  conversion: {strategy: None}
  versions:
  - name: v1beta1
    served: true
    storage: false
    deprecated: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - {name: Address, jsonPath: .spec.peerAddress, type: string}
    - {name: ASN, jsonPath: .spec.peerASN, type: string}
    - {name: BFD Profile, jsonPath: .spec.bfdProfile, type: string}
    - {name: Multi Hops, jsonPath: .spec.ebgpMultiHop, type: string}
    - {name: Valid, jsonPath: '.status.conditions[?(@.type=="Valid")].status', type: string}
    schema:
      openAPIV3Schema:
        type: object
        description: A BGP router.
        required: [spec]
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec:
            type: object
            description: A BGP router.
            required: [myASN]
            properties:
              myASN: {type: integer, format: int64, minimum: 1, maximum: 4294967295, description: The AS of the nodes.}
              peerASN: {type: integer, format: int64, minimum: 0, maximum: 4294967295, description: The AS of the router.}
              dynamicASN:
                type: string
                enum: [internal, external]
                description: 'In place of peerASN: myASN, or any other.'
              localASN: {type: integer, format: int64, minimum: 1, maximum: 4294967295, description: Shown to this router in place of myASN.}
              peerAddress:
                type: string
                maxLength: 64
                x-kubernetes-validations:
                - {rule: 'self.matches(''^(((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])[.]){3}(25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])|[0-9a-fA-F]*:[0-9a-fA-F:.]+|[fF][eE][89abAB][0-9a-fA-F]:[0-9a-fA-F:.]+%[-A-Za-z0-9_.+@]{1,15})?$'')', message: 'must be an IPv4 or IPv6 address; a link-local one may name its interface, as in fe80::1%eth0'}
                description: The router's address.
              interface:
                type: string
                maxLength: 15
                x-kubernetes-validations:
                - {rule: '!self.matches(r''[\r\n]'')', message: 'must be the name of an interface, without a line break'}
                description: 'The link to the router: in place of peerAddress, or beside a link-local one.'
              sourceAddress:
                type: string
                maxLength: 64
                x-kubernetes-validations:
                - {rule: 'self.matches(''^(((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])[.]){3}(25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])|[0-9a-fA-F]*:[0-9a-fA-F:.]+)?$'')', message: must be an IPv4 or IPv6 address}
                description: The node's end of the session.
              peerPort: {type: integer, format: int64, minimum: 0, maximum: 16384, default: 179, description: The router's port.}
              holdTime:
                type: string
                maxLength: 32
                x-kubernetes-validations:
                - {rule: "self.matches('^[+]?(0|(([0-9]+[.]?[0-9]*|[.][0-9]+)(ns|us|\xB5s|\u03BCs|ms|s|m|h))+)$') && (duration(self) < duration('1s') || duration(self) >= duration('3s') && duration(self) <= duration('65535s'))", message: 'must be a duration such as 90s, 0 or 3 to 65535 seconds'}
                description: 'Left out: three times keepaliveTime, or 90s.'
              keepaliveTime:
                type: string
                maxLength: 32
                x-kubernetes-validations:
                - {rule: "self.matches('^[+]?(0|(([0-9]+[.]?[0-9]*|[.][0-9]+)(ns|us|\xB5s|\u03BCs|ms|s|m|h))+)$') && duration(self) >= duration('0s') && duration(self) <= duration('21845s')", message: 'must be a duration such as 30s, at most 21845 seconds'}
                description: 'Left out: up to a third of the hold time.'
              connectTime:
                type: string
                maxLength: 32
                x-kubernetes-validations:
                - {rule: "self.matches('^[+]?(0|(([0-9]+[.]?[0-9]*|[.][0-9]+)(ns|us|\xB5s|\u03BCs|ms|s|m|h))+)$') && duration(self) >= duration('1s') && duration(self) <= duration('65535s') && duration(self).getMilliseconds() % 1000 == 0", message: 'must be a duration such as 10s, 1 to 65535 whole seconds'}
                description: The longest pause between attempts to connect.
              routerID:
                type: string
                maxLength: 64
                x-kubernetes-validations:
                - {rule: 'self.matches(''^(((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])[.]){3}(25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9]))?$'')', message: must be an IPv4 address}
                description: The nodes' BGP identifier.
              nodeSelectors:
                type: array
                maxItems: 1024
                items:
                  type: object
                  description: Selects what has all these labels and meets all these conditions. An empty one selects everything.
                  properties:
                    matchLabels:
                      type: object
                      additionalProperties: {type: string}
                    matchExpressions:
                      type: array
                      maxItems: 64
                      items:
                        type: object
                        description: A condition on one label.
                        required: [key, operator]
                        properties:
                          key: {type: string}
                          operator:
                            type: string
                            enum: [In, NotIn, Exists, DoesNotExist]
                            maxLength: 16
                          values:
                            type: array
                            items: {type: string}
                        x-kubernetes-validations:
                        - {rule: '(self.operator in [''In'', ''NotIn'']) == (has(self.values) && size(self.values) > 0)', message: 'In and NotIn need at least one value, Exists and DoesNotExist take none'}
                description: Only nodes with such labels open a session.
              password: {type: string, maxLength: 82, description: The key of TCP MD5.}
              passwordSecret:
                type: object
                description: A Secret of type kubernetes.io/basic-auth, with the key password.
                properties:
                  name: {type: string}
                  namespace: {type: string, description: 'As with MetalLB, the Secret is read beside the BGPPeer whatever this says.'}
                x-kubernetes-map-type: atomic
              bfdProfile: {type: string, description: Run BFD with this BFDProfile.}
              enableGracefulRestart:
                type: boolean
                x-kubernetes-validations:
                - {rule: self == oldSelf, message: 'cannot be changed: delete the object, and create it anew'}
                description: Unless false, the router keeps the routes of a speaker that restarts.
              ebgpMultiHop: {type: boolean, description: The router is more than one hop away.}
              vrf:
                type: string
                maxLength: 15
                x-kubernetes-validations:
                - {rule: '!self.matches(r''[\r\n]'')', message: 'must be the name of an interface, without a line break'}
                description: Open the session in this VRF of the node.
              disableMP: {type: boolean, default: false, description: 'Deprecated: dualStackAddressFamily decides.'}
              dualStackAddressFamily: {type: boolean, default: false, description: 'Send routes of both IP families, not only of the session''s.'}
            x-kubernetes-validations:
            - {rule: (has(self.peerASN) && self.peerASN != 0) != has(self.dynamicASN), message: must have either peerASN or dynamicASN}
            - {rule: '(has(self.peerAddress) && self.peerAddress != '''') != (has(self.interface) && self.interface != '''') || (has(self.peerAddress) && self.peerAddress.matches(''^[fF][eE][89abAB][0-9a-fA-F]:[0-9a-fA-F:.]+$'') && self.interface.matches(''^[-A-Za-z0-9_.+@]{1,15}$''))', message: must have either peerAddress or interface}
            - {rule: '!((has(self.password) && self.password != '''') && has(self.passwordSecret) && (has(self.passwordSecret.name) && self.passwordSecret.name != ''''))', message: must not have both password and passwordSecret}
            - {rule: '!((has(self.ebgpMultiHop) && self.ebgpMultiHop != false) && has(self.peerASN) && self.peerASN == self.myASN)', message: ebgpMultiHop must be left out where peerASN is myASN}
            - {rule: "!(has(self.holdTime) && self.holdTime.matches('^[+]?(0|(([0-9]+[.]?[0-9]*|[.][0-9]+)(ns|us|\xB5s|\u03BCs|ms|s|m|h))+)$') && has(self.keepaliveTime) && self.keepaliveTime.matches('^[+]?(0|(([0-9]+[.]?[0-9]*|[.][0-9]+)(ns|us|\xB5s|\u03BCs|ms|s|m|h))+)$')) || duration(self.keepaliveTime) <= duration(self.holdTime)", message: keepaliveTime must not be above holdTime}
          status:
            type: object
            description: The condition Valid says what the controller thinks of this object among all others.
            properties:
              conditions:
                type: array
                items:
                  type: object
                  description: Whether something holds, and why.
                  required: [type, status, reason, message]
                  properties:
                    type: {type: string}
                    status:
                      type: string
                      enum: ['True', 'False', Unknown]
                    reason: {type: string}
                    message: {type: string}
                    lastTransitionTime: {type: string, format: date-time}
                    observedGeneration: {type: integer, format: int64}
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
  - name: v1beta2
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - {name: Address, jsonPath: .spec.peerAddress, type: string}
    - {name: ASN, jsonPath: .spec.peerASN, type: string}
    - {name: BFD Profile, jsonPath: .spec.bfdProfile, type: string}
    - {name: Multi Hops, jsonPath: .spec.ebgpMultiHop, type: string}
    - {name: Valid, jsonPath: '.status.conditions[?(@.type=="Valid")].status', type: string}
    schema:
      openAPIV3Schema:
        type: object
        description: A BGP router.
        required: [spec]
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec:
            type: object
            description: A BGP router.
            required: [myASN]
            properties:
              myASN: {type: integer, format: int64, minimum: 1, maximum: 4294967295, description: The AS of the nodes.}
              peerASN: {type: integer, format: int64, minimum: 0, maximum: 4294967295, description: The AS of the router.}
              dynamicASN:
                type: string
                enum: [internal, external]
                description: 'In place of peerASN: myASN, or any other.'
              localASN: {type: integer, format: int64, minimum: 1, maximum: 4294967295, description: Shown to this router in place of myASN.}
              peerAddress:
                type: string
                maxLength: 64
                x-kubernetes-validations:
                - {rule: 'self.matches(''^(((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])[.]){3}(25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])|[0-9a-fA-F]*:[0-9a-fA-F:.]+|[fF][eE][89abAB][0-9a-fA-F]:[0-9a-fA-F:.]+%[-A-Za-z0-9_.+@]{1,15})?$'')', message: 'must be an IPv4 or IPv6 address; a link-local one may name its interface, as in fe80::1%eth0'}
                description: The router's address.
              interface:
                type: string
                maxLength: 15
                x-kubernetes-validations:
                - {rule: '!self.matches(r''[\r\n]'')', message: 'must be the name of an interface, without a line break'}
                description: 'The link to the router: in place of peerAddress, or beside a link-local one.'
              sourceAddress:
                type: string
                maxLength: 64
                x-kubernetes-validations:
                - {rule: 'self.matches(''^(((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])[.]){3}(25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])|[0-9a-fA-F]*:[0-9a-fA-F:.]+)?$'')', message: must be an IPv4 or IPv6 address}
                description: The node's end of the session.
              peerPort: {type: integer, format: int64, minimum: 0, maximum: 16384, default: 179, description: The router's port.}
              holdTime:
                type: string
                maxLength: 32
                x-kubernetes-validations:
                - {rule: "self.matches('^[+]?(0|(([0-9]+[.]?[0-9]*|[.][0-9]+)(ns|us|\xB5s|\u03BCs|ms|s|m|h))+)$') && (duration(self) < duration('1s') || duration(self) >= duration('3s') && duration(self) <= duration('65535s'))", message: 'must be a duration such as 90s, 0 or 3 to 65535 seconds'}
                description: 'Left out: three times keepaliveTime, or 90s.'
              keepaliveTime:
                type: string
                maxLength: 32
                x-kubernetes-validations:
                - {rule: "self.matches('^[+]?(0|(([0-9]+[.]?[0-9]*|[.][0-9]+)(ns|us|\xB5s|\u03BCs|ms|s|m|h))+)$') && duration(self) >= duration('0s') && duration(self) <= duration('21845s')", message: 'must be a duration such as 30s, at most 21845 seconds'}
                description: 'Left out: up to a third of the hold time.'
              connectTime:
                type: string
                maxLength: 32
                x-kubernetes-validations:
                - {rule: "self.matches('^[+]?(0|(([0-9]+[.]?[0-9]*|[.][0-9]+)(ns|us|\xB5s|\u03BCs|ms|s|m|h))+)$') && duration(self) >= duration('1s') && duration(self) <= duration('65535s') && duration(self).getMilliseconds() % 1000 == 0", message: 'must be a duration such as 10s, 1 to 65535 whole seconds'}
                description: The longest pause between attempts to connect.
              routerID:
                type: string
                maxLength: 64
                x-kubernetes-validations:
                - {rule: 'self.matches(''^(((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])[.]){3}(25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9]))?$'')', message: must be an IPv4 address}
                description: The nodes' BGP identifier.
              nodeSelectors:
                type: array
                maxItems: 1024
                items:
                  type: object
                  description: Selects what has all these labels and meets all these conditions. An empty one selects everything.
                  properties:
                    matchLabels:
                      type: object
                      additionalProperties: {type: string}
                    matchExpressions:
                      type: array
                      maxItems: 64
                      items:
                        type: object
                        description: A condition on one label.
                        required: [key, operator]
                        properties:
                          key: {type: string}
                          operator:
                            type: string
                            enum: [In, NotIn, Exists, DoesNotExist]
                            maxLength: 16
                          values:
                            type: array
                            items: {type: string}
                        x-kubernetes-validations:
                        - {rule: '(self.operator in [''In'', ''NotIn'']) == (has(self.values) && size(self.values) > 0)', message: 'In and NotIn need at least one value, Exists and DoesNotExist take none'}
                description: Only nodes with such labels open a session.
              password: {type: string, maxLength: 82, description: The key of TCP MD5.}
              passwordSecret:
                type: object
                description: A Secret of type kubernetes.io/basic-auth, with the key password.
                properties:
                  name: {type: string}
                  namespace: {type: string, description: 'As with MetalLB, the Secret is read beside the BGPPeer whatever this says.'}
                x-kubernetes-map-type: atomic
              bfdProfile: {type: string, description: Run BFD with this BFDProfile.}
              enableGracefulRestart:
                type: boolean
                x-kubernetes-validations:
                - {rule: self == oldSelf, message: 'cannot be changed: delete the object, and create it anew'}
                description: Unless false, the router keeps the routes of a speaker that restarts.
              ebgpMultiHop: {type: boolean, description: The router is more than one hop away.}
              vrf:
                type: string
                maxLength: 15
                x-kubernetes-validations:
                - {rule: '!self.matches(r''[\r\n]'')', message: 'must be the name of an interface, without a line break'}
                description: Open the session in this VRF of the node.
              disableMP: {type: boolean, default: false, description: 'Deprecated: dualStackAddressFamily decides.'}
              dualStackAddressFamily: {type: boolean, default: false, description: 'Send routes of both IP families, not only of the session''s.'}
            x-kubernetes-validations:
            - {rule: (has(self.peerASN) && self.peerASN != 0) != has(self.dynamicASN), message: must have either peerASN or dynamicASN}
            - {rule: '(has(self.peerAddress) && self.peerAddress != '''') != (has(self.interface) && self.interface != '''') || (has(self.peerAddress) && self.peerAddress.matches(''^[fF][eE][89abAB][0-9a-fA-F]:[0-9a-fA-F:.]+$'') && self.interface.matches(''^[-A-Za-z0-9_.+@]{1,15}$''))', message: must have either peerAddress or interface}
            - {rule: '!((has(self.password) && self.password != '''') && has(self.passwordSecret) && (has(self.passwordSecret.name) && self.passwordSecret.name != ''''))', message: must not have both password and passwordSecret}
            - {rule: '!((has(self.ebgpMultiHop) && self.ebgpMultiHop != false) && has(self.peerASN) && self.peerASN == self.myASN)', message: ebgpMultiHop must be left out where peerASN is myASN}
            - {rule: "!(has(self.holdTime) && self.holdTime.matches('^[+]?(0|(([0-9]+[.]?[0-9]*|[.][0-9]+)(ns|us|\xB5s|\u03BCs|ms|s|m|h))+)$') && has(self.keepaliveTime) && self.keepaliveTime.matches('^[+]?(0|(([0-9]+[.]?[0-9]*|[.][0-9]+)(ns|us|\xB5s|\u03BCs|ms|s|m|h))+)$')) || duration(self.keepaliveTime) <= duration(self.holdTime)", message: keepaliveTime must not be above holdTime}
          status:
            type: object
            description: The condition Valid says what the controller thinks of this object among all others.
            properties:
              conditions:
                type: array
                items:
                  type: object
                  description: Whether something holds, and why.
                  required: [type, status, reason, message]
                  properties:
                    type: {type: string}
                    status:
                      type: string
                      enum: ['True', 'False', Unknown]
                    reason: {type: string}
                    message: {type: string}
                    lastTransitionTime: {type: string, format: date-time}
                    observedGeneration: {type: integer, format: int64}
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: bfdprofiles.metallb.io}
spec:
  group: metallb.io
  names: {kind: BFDProfile, listKind: BFDProfileList, plural: bfdprofiles, singular: bfdprofile}
  scope: Namespaced
  conversion: {strategy: None}
  versions:
  - name: v1beta1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - {name: Passive Mode, jsonPath: .spec.passiveMode, type: boolean}
    - {name: Transmit Interval, jsonPath: .spec.transmitInterval, type: integer}
    - {name: Receive Interval, jsonPath: .spec.receiveInterval, type: integer}
    - {name: Multiplier, jsonPath: .spec.detectMultiplier, type: integer}
    - {name: Valid, jsonPath: '.status.conditions[?(@.type=="Valid")].status', type: string}
    schema:
      openAPIV3Schema:
        type: object
        description: How quickly a node and a router notice that the other is gone.
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec:
            type: object
            description: How quickly a node and a router notice that the other is gone.
            properties:
              receiveInterval: {type: integer, format: int64, minimum: 10, maximum: 60000, description: Milliseconds between the router's packets; 300 if left out.}
              transmitInterval: {type: integer, format: int64, minimum: 10, maximum: 60000, description: Milliseconds between the node's packets; 300 if left out.}
              detectMultiplier: {type: integer, format: int64, minimum: 2, maximum: 255, description: Packets that may be missed; 3 if left out.}
              echoInterval: {type: integer, format: int64, minimum: 10, maximum: 60000, description: 'Has no effect, like echoMode.'}
              echoMode: {type: boolean, description: 'Has no effect: vipring has no echo function.'}
              passiveMode: {type: boolean, description: Wait for the router's first packet.}
              minimumTtl: {type: integer, format: int64, minimum: 1, maximum: 254, description: 'With ebgpMultiHop: the lowest TTL that is accepted; any if left out.'}
          status:
            type: object
            description: The condition Valid says what the controller thinks of this object among all others.
            properties:
              conditions:
                type: array
                items:
                  type: object
                  description: Whether something holds, and why.
                  required: [type, status, reason, message]
                  properties:
                    type: {type: string}
                    status:
                      type: string
                      enum: ['True', 'False', Unknown]
                    reason: {type: string}
                    message: {type: string}
                    lastTransitionTime: {type: string, format: date-time}
                    observedGeneration: {type: integer, format: int64}
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: communities.metallb.io}
spec:
  group: metallb.io
  names: {kind: Community, listKind: CommunityList, plural: communities, singular: community}
  scope: Namespaced
  conversion: {strategy: None}
  versions:
  - name: v1beta1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - {name: Age, jsonPath: .metadata.creationTimestamp, type: date}
    - {name: Valid, jsonPath: '.status.conditions[?(@.type=="Valid")].status', type: string}
    schema:
      openAPIV3Schema:
        type: object
        description: Names that BGPAdvertisements may use for communities.
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec:
            type: object
            description: Names that BGPAdvertisements may use for communities.
            properties:
              communities:
                type: array
                maxItems: 1024
                items:
                  type: object
                  description: A name for a community.
                  properties:
                    name: {type: string}
                    value:
                      type: string
                      maxLength: 64
                      x-kubernetes-validations:
                      - {rule: 'self.matches(''^(0*([0-5]?[0-9]{1,4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5]):0*([0-5]?[0-9]{1,4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])|large(:0*[0-9]{1,10}){3})$'')', message: 'must be two numbers of 16 bits such as 64512:100, or three of 32 bits such as large:64512:1:2'}
                  required: [value]
          status:
            type: object
            description: The condition Valid says what the controller thinks of this object among all others.
            properties:
              conditions:
                type: array
                items:
                  type: object
                  description: Whether something holds, and why.
                  required: [type, status, reason, message]
                  properties:
                    type: {type: string}
                    status:
                      type: string
                      enum: ['True', 'False', Unknown]
                    reason: {type: string}
                    message: {type: string}
                    lastTransitionTime: {type: string, format: date-time}
                    observedGeneration: {type: integer, format: int64}
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: servicel2statuses.metallb.io}
spec:
  group: metallb.io
  names: {kind: ServiceL2Status, listKind: ServiceL2StatusList, plural: servicel2statuses, singular: servicel2status}
  scope: Namespaced
  conversion: {strategy: None}
  versions:
  - name: v1beta1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - {name: Allocated Node, jsonPath: .status.node, type: string}
    - {name: Service Name, jsonPath: .status.serviceName, type: string}
    - {name: Service Namespace, jsonPath: .status.serviceNamespace, type: string}
    schema:
      openAPIV3Schema:
        type: object
        description: The node that answers for a Service. Without interfaces it answers on all.
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec: {type: object}
          status:
            type: object
            description: The node that answers for a Service. Without interfaces it answers on all.
            properties:
              node:
                type: string
                maxLength: 253
                x-kubernetes-validations:
                - {rule: self == oldSelf, message: 'cannot be changed: delete the object, and create it anew'}
              serviceName:
                type: string
                maxLength: 253
                x-kubernetes-validations:
                - {rule: self == oldSelf, message: 'cannot be changed: delete the object, and create it anew'}
              serviceNamespace:
                type: string
                maxLength: 253
                x-kubernetes-validations:
                - {rule: self == oldSelf, message: 'cannot be changed: delete the object, and create it anew'}
              interfaces:
                type: array
                items:
                  type: object
                  description: An interface of the node.
                  properties:
                    name: {type: string}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: servicebgpstatuses.metallb.io}
spec:
  group: metallb.io
  names: {kind: ServiceBGPStatus, listKind: ServiceBGPStatusList, plural: servicebgpstatuses, singular: servicebgpstatus}
  scope: Namespaced
  conversion: {strategy: None}
  versions:
  - name: v1beta1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - {name: Node, jsonPath: .status.node, type: string}
    - {name: Service Name, jsonPath: .status.serviceName, type: string}
    - {name: Service Namespace, jsonPath: .status.serviceNamespace, type: string}
    schema:
      openAPIV3Schema:
        type: object
        description: The BGPPeers to which one node announces a Service.
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec: {type: object}
          status:
            type: object
            description: The BGPPeers to which one node announces a Service.
            properties:
              node:
                type: string
                maxLength: 253
                x-kubernetes-validations:
                - {rule: self == oldSelf, message: 'cannot be changed: delete the object, and create it anew'}
              serviceName:
                type: string
                maxLength: 253
                x-kubernetes-validations:
                - {rule: self == oldSelf, message: 'cannot be changed: delete the object, and create it anew'}
              serviceNamespace:
                type: string
                maxLength: 253
                x-kubernetes-validations:
                - {rule: self == oldSelf, message: 'cannot be changed: delete the object, and create it anew'}
              peers:
                type: array
                items: {type: string}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: configurationstates.metallb.io}
spec:
  group: metallb.io
  names: {kind: ConfigurationState, listKind: ConfigurationStateList, plural: configurationstates, singular: configurationstate}
  scope: Namespaced
  conversion: {strategy: None}
  versions:
  - name: v1beta1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - {name: Result, jsonPath: .status.result, type: string}
    - {name: ErrorSummary, jsonPath: .status.errorSummary, type: string}
    - {name: Age, jsonPath: .metadata.creationTimestamp, type: date}
    schema:
      openAPIV3Schema:
        type: object
        description: Whether the controller, or one speaker, has taken the configuration.
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec: {type: object}
          status:
            type: object
            description: Whether the controller, or one speaker, has taken the configuration.
            properties:
              result:
                type: string
                enum: [Valid, Invalid, Unknown]
              errorSummary: {type: string}
              conditions:
                type: array
                items:
                  type: object
                  description: Whether something holds, and why.
                  required: [type, status, reason, message]
                  properties:
                    type: {type: string}
                    status:
                      type: string
                      enum: ['True', 'False', Unknown]
                    reason: {type: string}
                    message: {type: string}
                    lastTransitionTime: {type: string, format: date-time}
                    observedGeneration: {type: integer, format: int64}
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
