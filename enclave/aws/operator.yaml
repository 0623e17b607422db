# One operator in three zones of a region: docs/how-to/aws-nitro.md says what it makes and how it is used.
AWSTemplateFormatVersion: "2010-09-09"
Description: A Grail operator with a machine for its enclave in each of three zones

Parameters:
  Vpc:
    Type: AWS::EC2::VPC::Id
  Subnets:
    Type: List<AWS::EC2::Subnet::Id>
    Description: Three public subnets, each in another zone
  Builds:
    Type: CommaDelimitedList
    AllowedPattern: "[0-9a-fA-F]{96}"
    Description: PCR0 of each build that may open what this operator stores (grail attest measure). It cannot be changed later
  Email:
    Type: String
    AllowedPattern: '[^@\s]+@[^@\s]+'
    Description: Gets the alarms, once you have confirmed the first message
  NodeUrl:
    Type: String
    Default: ""
    AllowedPattern: "(https?://[A-Za-z0-9.-]+(:[0-9]+)?/?)?"
    Description: The RPC server of a node that you run, without its password. If empty, each machine runs its own, on signet
  NodeRelease:
    Type: String
    Default: "31.4"
    AllowedPattern: '([3-9][0-9])(\.[0-9]+)+'
    Description: The release of Bitcoin Core. It has public peers, so take at least 30.5, 31.3 or 32.1
  NodeSha256:
    Type: String
    Default: 1417765ce27809bf219bdd8b3c86ccacc85483bc4d2cfcdbac7a70de5c5e0360
    AllowedPattern: "[0-9a-f]{64}"
    Description: The hash of that release's archive for x86_64-linux-gnu, from its signed SHA256SUMS
  Disk:
    Type: Number
    Default: 100
    MinValue: 16
    Description: Gigabytes of each machine's disk, which holds its node's chain
  Snapshot:
    Type: String
    Default: ""
    Description: The final snapshot of a deleted stack's database, to go on as that operator. Never an older one
  MachineType:
    Type: String
    Default: m6i.xlarge
    Description: One that can have an enclave; two of its processors are the enclave's
  DatabaseType:
    Type: String
    Default: db.t4g.small
  Image:
    Type: AWS::SSM::Parameter::Value<AWS::EC2::Image::Id>
    Default: /aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-x86_64

Conditions:
  IsNew: !Equals [!Ref Snapshot, ""]

Resources:
  # The operator's files. His folder, with the card's key and the TLS key, is under home/.
  Files:
    Type: AWS::S3::Bucket
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      BucketEncryption:
        ServerSideEncryptionConfiguration:
          - ServerSideEncryptionByDefault: {SSEAlgorithm: AES256}
      PublicAccessBlockConfiguration:
        {BlockPublicAcls: true, BlockPublicPolicy: true, IgnorePublicAcls: true, RestrictPublicBuckets: true}
      VersioningConfiguration: {Status: Enabled}

  Role:
    Type: AWS::IAM::Role
    Properties:
      Path: /grail-operator/  # the key's policy names this path
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: {Service: ec2.amazonaws.com}
            Action: sts:AssumeRole
      ManagedPolicyArns:
        - !Sub arn:${AWS::Partition}:iam::aws:policy/AmazonSSMManagedInstanceCore
      Policies:
        - PolicyName: files-password-metric
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [s3:GetObject, s3:ListBucket]
                Resource: [!GetAtt Files.Arn, !Sub "${Files.Arn}/*"]
              - Effect: Allow
                Action: secretsmanager:GetSecretValue
                Resource: !GetAtt Store.MasterUserSecret.SecretArn
              - Effect: Allow
                Action: cloudwatch:PutMetricData
                Resource: "*"
                Condition:
                  StringEquals: {"cloudwatch:namespace": Grail}
  Profile:
    Type: AWS::IAM::InstanceProfile
    Properties:
      Roles: [!Ref Role]

  # Nobody can change its policy, the account's owner neither: the enclave seals under no other key.
  # AWS stores a role in Principal by its id, which dies with the stack. A condition on the ARN also fits a later stack's role.
  Key:
    Type: AWS::KMS::Key
    DeletionPolicy: Retain
    UpdateReplacePolicy: Retain
    Properties:
      Description: Opens what the enclaves of this operator stored
      BypassPolicyLockoutSafetyCheck: true
      KeyPolicy:
        Version: "2012-10-17"
        Statement:
          - Sid: Accepted builds use the key
            Effect: Allow
            Principal: {AWS: "*"}
            Action: [kms:GenerateDataKey, kms:Decrypt]
            Resource: "*"
            Condition:
              ArnLike: {"aws:PrincipalArn": !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:role/grail-operator/*"}
              StringEqualsIgnoreCase: {"kms:RecipientAttestation:PCR0": !Ref Builds}
          - Sid: Enclaves see that nobody else can
            Effect: Allow
            Principal: {AWS: "*"}
            Action: [kms:DescribeKey, kms:GetKeyPolicy, kms:ListGrants]
            Resource: "*"
            Condition:
              ArnLike: {"aws:PrincipalArn": !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:role/grail-operator/*"}
          # The machines' role is not among them: the account gives it no right in KMS.
          - Sid: Administrators of the account see and delete the key
            Effect: Allow
            Principal: {AWS: !Sub "arn:${AWS::Partition}:iam::${AWS::AccountId}:root"}
            Action:
              - kms:DescribeKey
              - kms:GetKeyPolicy
              - kms:GetKeyRotationStatus
              - kms:ListGrants
              - kms:ListKeyPolicies
              - kms:ListResourceTags
              - kms:ScheduleKeyDeletion
              - kms:CancelKeyDeletion
              - kms:EnableKey  # a cancelled deletion leaves the key disabled
            Resource: "*"

  # The sealed records. A write counts once a second zone has it.
  Store:
    Type: AWS::RDS::DBInstance
    DeletionPolicy: Snapshot
    UpdateReplacePolicy: Snapshot
    Properties:
      Engine: postgres
      EngineVersion: "17"
      DBSnapshotIdentifier: !If [IsNew, !Ref AWS::NoValue, !Ref Snapshot]
      DBName: !If [IsNew, grail, !Ref AWS::NoValue]
      DBInstanceClass: !Ref DatabaseType
      AllocatedStorage: "20"
      MultiAZ: true
      StorageEncrypted: !If [IsNew, true, !Ref AWS::NoValue]
      PubliclyAccessible: false
      DeletionProtection: true
      BackupRetentionPeriod: 0  # an older copy would set the operator back (docs/how-to/failover.md)
      MasterUsername: !If [IsNew, grail, !Ref AWS::NoValue]
      ManageMasterUserPassword: true  # rotated every seven days; grail-check.timer follows
      DBSubnetGroupName: !Ref StoreSubnets
      VPCSecurityGroups: [!GetAtt StoreAccess.GroupId]
  StoreSubnets:
    Type: AWS::RDS::DBSubnetGroup
    Properties:
      DBSubnetGroupDescription: The zones of the operator's machines
      SubnetIds: !Ref Subnets
  StoreAccess:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Machines of the operator reach its store
      VpcId: !Ref Vpc
      SecurityGroupIngress:
        - {IpProtocol: tcp, FromPort: 5432, ToPort: 5432, SourceSecurityGroupId: !GetAtt Access.GroupId}

  Access:
    Type: AWS::EC2::SecurityGroup
    Properties:
      GroupDescription: Wallets and other operators reach this one by TLS
      VpcId: !Ref Vpc
      SecurityGroupIngress:
        - {IpProtocol: tcp, FromPort: 443, ToPort: 443, CidrIp: 0.0.0.0/0}
  Machine:
    Type: AWS::EC2::LaunchTemplate
    Properties:
      LaunchTemplateData:
        ImageId: !Ref Image
        InstanceType: !Ref MachineType
        IamInstanceProfile: {Arn: !GetAtt Profile.Arn}
        NetworkInterfaces:
          - {DeviceIndex: 0, AssociatePublicIpAddress: true, Groups: [!GetAtt Access.GroupId]}
        BlockDeviceMappings:
          - DeviceName: /dev/xvda
            Ebs: {VolumeSize: !Ref Disk, VolumeType: gp3, Encrypted: true}
        EnclaveOptions: {Enabled: true}
        MetadataOptions: {HttpTokens: required}
        # It runs once, at the first boot. The unit that it leaves runs at every boot, and until the files are there.
        UserData:
          Fn::Base64: !Sub |
            #!/bin/bash
            set -euo pipefail
            until dnf install -y aws-nitro-enclaves-cli python3.13; do sleep 10; done
            printf -- '---\nmemory_mib: 512\ncpu_count: 2\n' > /etc/nitro_enclaves/allocator.yaml
            systemctl enable --now nitro-enclaves-allocator.service
            mkdir -p /etc/grail /opt/grail/files
            cat > /etc/grail/stack <<'END'
            AWS_DEFAULT_REGION=${AWS::Region}
            GRAIL_STACK=${AWS::StackName}
            GRAIL_FILES=${Files}
            GRAIL_KEY=${Key.Arn}
            GRAIL_STORE=${Store.Endpoint.Address}
            GRAIL_PASSWORD=${Store.MasterUserSecret.SecretArn}
            GRAIL_NODE_URL=${NodeUrl}
            GRAIL_NODE_RELEASE=${NodeRelease}
            GRAIL_NODE_SHA256=${NodeSha256}
            END
            cat > /etc/systemd/system/grail-start.service <<'END'
            [Unit]
            Description=Sets up a machine of a Grail operator, and starts its units
            Wants=network-online.target
            After=network-online.target
            StartLimitIntervalSec=0

            [Service]
            Type=oneshot
            RemainAfterExit=yes
            EnvironmentFile=/etc/grail/stack
            ExecStart=aws s3 sync --delete --exact-timestamps --only-show-errors --exclude home/* s3://${Files} /opt/grail/files
            ExecStart=bash /opt/grail/files/start
            Restart=on-failure
            RestartSec=30

            [Install]
            WantedBy=multi-user.target
            END
            systemctl daemon-reload
            systemctl enable --now --no-block grail-start.service
  Machines:
    Type: AWS::AutoScaling::AutoScalingGroup
    Properties:
      MinSize: "3"
      MaxSize: "3"
      VPCZoneIdentifier: !Ref Subnets
      LaunchTemplate:
        LaunchTemplateId: !Ref Machine
        Version: !GetAtt Machine.LatestVersionNumber
      TargetGroupARNs: [!Ref Working]
      HealthCheckType: EC2  # with ELB the group would end the machines on standby, which accept no connections
      HealthCheckGracePeriod: 300

  # The host itself speaks TLS at port 443, and only while its machine works (docs/how-to/failover.md).
  Balancer:
    Type: AWS::ElasticLoadBalancingV2::LoadBalancer
    Properties:
      Type: network
      Subnets: !Ref Subnets
      LoadBalancerAttributes:
        - {Key: load_balancing.cross_zone.enabled, Value: "true"}
  Listener:
    Type: AWS::ElasticLoadBalancingV2::Listener
    Properties:
      LoadBalancerArn: !Ref Balancer
      Port: 443
      Protocol: TCP
      DefaultActions:
        - {Type: forward, TargetGroupArn: !Ref Working}
  Working:
    Type: AWS::ElasticLoadBalancingV2::TargetGroup
    Properties:
      VpcId: !Ref Vpc
      Port: 443
      Protocol: TCP
      HealthCheckProtocol: TCP
      HealthCheckIntervalSeconds: 5
      HealthCheckTimeoutSeconds: 3
      HealthyThresholdCount: 2
      UnhealthyThresholdCount: 2
      TargetGroupAttributes:
        - {Key: preserve_client_ip.enabled, Value: "true"}  # the host's quotas are by address

  Alarms:
    Type: AWS::SNS::Topic
    Properties:
      Subscription:
        - {Protocol: email, Endpoint: !Ref Email}
  # Each machine that could work reports 1 each minute: three of them 15 in five minutes, and two 10.
  MachineNotReady:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A machine could not take over. On each, `journalctl -u grail-check -u grail-start` says why
      Namespace: Grail
      MetricName: Ready
      Dimensions:
        - {Name: Stack, Value: !Ref AWS::StackName}
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 2
      ComparisonOperator: LessThanThreshold
      Threshold: 13
      TreatMissingData: breaching
      AlarmActions: [!Ref Alarms]
      OKActions: [!Ref Alarms]
  NoMachineWorks:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: No host accepts connections. On each machine, `journalctl -u grail-host` says why
      Namespace: AWS/NetworkELB
      MetricName: HealthyHostCount
      Dimensions:
        - {Name: LoadBalancer, Value: !GetAtt Balancer.LoadBalancerFullName}
        - {Name: TargetGroup, Value: !GetAtt Working.TargetGroupFullName}
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 3
      ComparisonOperator: LessThanThreshold
      Threshold: 1
      TreatMissingData: breaching
      AlarmActions: [!Ref Alarms]
      OKActions: [!Ref Alarms]

Outputs:
  Address:
    Description: Where wallets and other operators reach this one
    Value: !GetAtt Balancer.DNSName
  Files:
    Description: The bucket for the operator's files
    Value: !Ref Files
  Key:
    Description: The key in KMS that seals the enclave's records
    Value: !GetAtt Key.Arn
